#!/bin/sh
# Generates two clients from the OpenAPI document of an agent, and uses them. Then lets a library
# for Standard Webhooks verify the calls during a rotation of the key. Last, a second
# implementation of the handshake between nodes talks to agents of its own.
# Started by `make client-test`.
set -eu

here=$(realpath "$(dirname "$0")")
dir=$(mktemp -d)
"$BELLWETHER" agent --data-dir "$dir/data" --http-addr 127.0.0.1:0 --stop-jobs=true \
    >"$dir/log" 2>&1 &
agent=$!
trap 'kill "$agent"; wait "$agent" || :; rm -rf "$dir"' EXIT
curl -sf --retry 50 --retry-delay 1 --retry-all-errors --unix-socket "$dir/data/api.sock" \
    -o "$dir/openapi.json" http://localhost/v1/openapi.json
url=http://$(sed -n 's/.*msg="listening".* http=\([^ ]*\).*/\1/p' "$dir/log" | tail -n 1)
cd "$dir"
export PYTHONPATH="$dir:$dir/second" PYTHONDONTWRITEBYTECODE=1

# A warning of this generator means that something is left out.
echo 'post_hooks: []' >config.yml
"$PYTHON" -m openapi_python_client generate --meta none \
    --path openapi.json --config config.yml --output-path generated >said 2>&1
if grep -E '^(WARNING|ERROR)' said; then
    cat said
    exit 1
fi
"$PYTHON" "$here/python_client.py" "$url"

"$PYTHON" -c 'import openapi_generator_cli; openapi_generator_cli.cli()' \
    generate -g python -i openapi.json -o second >said 2>&1 || { cat said; exit 1; }
"$PYTHON" "$here/openapi_generator.py" "$url"

"$PYTHON" "$here/rotation.py" "$url" "$dir/data/secrets" "$here/../../docs/secrets.md"
"$PYTHON" "$here/links.py" "$BELLWETHER"
echo "client-test: passed"
