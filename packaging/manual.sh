#!/bin/sh
# Builds the guides and the man pages into a site that can be searched, and needs no server or
# network: manual.sh DIRECTORY. It replaces that directory. Needs mdBook 0.5 and mandoc.
set -eu
umask 022

for tool in mdbook mandoc; do
    command -v $tool >/dev/null || { echo "manual.sh: $tool is not installed" >&2 && exit 1; }
done
site=$(realpath -m "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
sh "$(dirname "$0")/install-docs.sh" "$work/src"
cd "$work/src"

# The rows of the README's tables of pages, in the form of SUMMARY.md.
summary() {
    printf '# Summary\n\n[bellwether](README.md)\n'
    sed -n '/^## Manual$/,$p' README.md | sed -En \
        -e 's/^\| \*\*([^*]+)\*\* \| (\[[^|]*\)) \|.*/\n# \1\n\n- \2/p' \
        -e 's/^\| page \| topic \|$/\n# Reference\n/p' \
        -e 's/^(\| )?\| (\[[^|]*\)) \|.*/- \2/p'
    printf '\n# Project\n\n'
    printf -- '- [%s](%s)\n' Changelog CHANGELOG.md 'Report a vulnerability' SECURITY.md \
        Contributing CONTRIBUTING.md 'Tests and benchmarks' tests/README.md
}

# man_page FILE: the page as one block of HTML, which a blank line would end.
man_page() {
    echo "# $(basename "$1" | sed -E 's/\.(.)$/(\1)/')"
    echo
    # A key, command or option becomes a heading, so that a search finds its definition first.
    mandoc -T html -O fragment,man=%N.%S.md "$1" | sed -zE \
        -e 's#<table class="(head|foot)">([^/]|/[^t]|/t[^a])*/table>\n##g' \
        -e 's#<(/?)h2#<\1h3#g; s#<(/?)h1#<\1h2#g' \
        -e 's#<a class="permalink"[^>]*>(([^<]|<[^/]|</[^a])*)</a>#\1#g' \
        -e 's#<dt (id="[^"]*")>(([^<]|<[^/]|</[^d])*)</dt>#<dt><h4 \1>\2</h4></dt>#g' \
        -e 's#(<a class="Xr" href="bellwether[^"]*)\.md"#\1.html"#g' \
        -e 's#<a class="Xr" href="[^"]*\.md">([^<]*)</a>#\1#g' \
        -e 's#<span class="Pa">(docs/[a-z-]+)\.md</span>#<a href="../\1.html">\1.md</a>#g' \
        -e ':blank; s#\n[ \t]*\n#\&\#10;\n#; t blank'
}

sed -Ei 's#(man/bellwether[a-z.-]*\.[158])\)#\1.md)#g' ./*.md docs/*.md tests/*.md
for page in man/*; do
    man_page "$page" >"$page.md"
    rm "$page"
done
summary >SUMMARY.md

cd "$work"
echo 'dt h4 { margin: 1.2em 0 0.2em; } .Bd-indent { margin-left: 2em; }' >man.css
cat >book.toml <<END
[book]
title = "bellwether"
language = "en"

[build]
create-missing = false
# They would rename README.md, and so break the links to it.
use-default-preprocessors = false

[output.html]
additional-css = ["man.css"]
no-section-label = true
# It would turn the -- of an option into a dash.
smart-punctuation = false

[output.html.print]
enable = false

[output.html.search]
heading-split-level = 4
use-boolean-and = true
END
MDBOOK_LOG=warn mdbook build --dest-dir "$work/site"
# Only a web server could show it.
rm site/404.html
rm -rf "$site"
mkdir -p "$(dirname "$site")"
mv site "$site"
