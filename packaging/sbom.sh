#!/bin/sh
# Prints the software bill of materials of the program, as CycloneDX: sbom.sh TRIPLE VERSION. Needs
# syft and jq, and SOURCE_DATE_EPOCH as the time of the document. It uses no network.
#
# Cargo.lock also has the crates of tests, of other systems and of the build. So syft gets a copy
# with only the crates that cargo links into the program for this target.
set -eu
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP

"${CARGO:-cargo}" tree --locked -p bellwether --target "$1" --edges normal,no-proc-macro \
    --prefix none --no-dedupe --format '{p}|{l}' >"$work/tree"
# Each line is NAME VERSION LICENSE. Older crates write a slash for OR.
sed -e 's/^\([^ ]*\) v\([^ |]*\).*|/\1 \2 /' -e 's| */ *| OR |g' "$work/tree" |
    sort -u >"$work/crates"
awk 'FNR == NR { linked[$1 " " $2]; next }
    { split($0, quoted, "\"") }
    !/^\[\[package\]\]/ || (quoted[2] " " quoted[4]) in linked { print $0 "\n" }' \
    "$work/crates" RS= Cargo.lock >"$work/Cargo.lock"

# The settings of the user must not change the result.
echo '{check-for-app-update: false, file: {metadata: {selection: none}}}' >"$work/syft.yaml"
(cd "$work" && syft scan --quiet --config syft.yaml --source-name bellwether --source-version "$2" \
    --output cyclonedx-json@1.5 file:Cargo.lock) >"$work/sbom"

# syft takes the time from the clock, draws a serial number, and finds no licenses in Cargo.lock.
rust=$("${RUSTC:-rustc}" --version | cut -d ' ' -f 2)
jq --rawfile crates "$work/crates" --arg target "$1" --arg version "$2" --arg rust "$rust" '
    ($crates | rtrimstr("\n") | split("\n") | map(split(" ") |
        {key: (.[:2] | join(" ")), value: (.[2:] | join(" "))}) | from_entries) as $licenses
    | def id: "\(.name) \(.version)";
    if (.components | map(id) | sort) != ($licenses | keys) then
        error("syft does not list the crates that cargo links")
    else . end
    | del(.serialNumber)
    | .metadata.timestamp = (env.SOURCE_DATE_EPOCH | tonumber | todate)
    | .metadata.properties = [{name: "cdx:rustc:sbom:target:triple", value: $target}]
    | .components |= map(del(.properties)
        | .licenses = [{expression: $licenses[id] | select(. != "")}])
    | .metadata.component = (.components[] | select(.name == "bellwether")
        | .type = "application" | .version = $version)
    | .components |= map(select(.name != "bellwether")) + [{
        "bom-ref": "rust-std", type: "library", name: "rust-std", version: $rust,
        cpe: "cpe:2.3:a:rust-lang:rust:\($rust):*:*:*:*:*:*:*",
        licenses: [{expression: "MIT OR Apache-2.0"}]}]
    | .metadata.component."bom-ref" as $program
    | (.dependencies[] | select(.ref == $program) | .dependsOn) += ["rust-std"]
' "$work/sbom"
