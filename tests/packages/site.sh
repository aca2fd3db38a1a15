#!/bin/sh
# Usage: site.sh DIRECTORY
#
# Checks the site of `make manual`: each link and anchor exists, nothing is loaded from elsewhere,
# and the index of the search has the keys of the man pages.
set -eu
cd "$1"

complaints() {
    grep -rnoE --include='*.html' '<(script|link|img|iframe) [^>]*(src|href)="(https?:)?//[^"]*' .
    for page in ./*.html ./*/*.html; do
        grep -oE '<[a-z]+ [^<>]*(href|src)="[^"]*"' "$page" | sed -E 's/.*(href|src)="([^"]*)"/\2/' |
            grep -vE '^(https?|mailto):' | sort -u | while IFS='#' read -r file anchor; do
            target=$(dirname "$page")/${file:-$(basename "$page")}
            if [ ! -e "$target" ] || { [ -n "$anchor" ] && ! grep -qF "id=\"$anchor\"" "$target"; }; then
                echo "$page: $file#$anchor does not exist"
            fi
        done
    done
    grep -qF 'man/bellwether-job.5.html#start_deadline' searchindex*.js || echo "the search lacks the keys"
    grep -qF -- '--reason' man/bellwether.1.html || echo "the options have lost their hyphens"
}

! complaints | grep .
