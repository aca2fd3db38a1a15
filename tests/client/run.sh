#!/bin/sh
# Generates a client from the OpenAPI document of an agent, and uses it. Started by
# `make client-test`. A warning of the generator is a failure: it means that something is left out.
set -eu

here=$(realpath "$(dirname "$0")")
dir=$(mktemp -d)
"$BELLWETHER" agent --data-dir "$dir/data" --http-addr 127.0.0.1:0 --stop-jobs=true \
    >"$dir/log" 2>&1 &
agent=$!
trap 'kill "$agent"; wait "$agent" || :; rm -rf "$dir"' EXIT
curl -sf --retry 50 --retry-delay 1 --retry-all-errors --unix-socket "$dir/data/api.sock" \
    -o "$dir/openapi.json" http://localhost/v1/openapi.json

# The generator does not know the type of a backup.
cat >"$dir/config.yml" <<CONFIG
post_hooks: []
content_type_overrides: {application/x-ndjson: text/plain}
CONFIG
"$PYTHON" -m openapi_python_client generate --meta none \
    --path "$dir/openapi.json" --config "$dir/config.yml" --output-path "$dir/generated" >"$dir/said" 2>&1
if grep -E '^(WARNING|ERROR)' "$dir/said"; then
    cat "$dir/said"
    exit 1
fi
PYTHONPATH=$dir "$PYTHON" "$here/use.py" "$dir/data/api.sock"
