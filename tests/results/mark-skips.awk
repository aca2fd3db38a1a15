# Usage: awk -f mark-skips.awk SKIPS OUTPUT
#
# Prints the output of a test program, in which a skipped test no longer counts as passed. SKIPS has
# the lines of tests/needs, `SKIPPED TEST needs WHAT`, which are printed first.

FILENAME == ARGV[1] {
    skipped[$2] = 1
    if (!seen[$0]++) print
    next
}

# The list of failures. A test that has skipped one row and failed in another has failed.
/^    [^ ]+$/ { delete skipped[$1] }

/^test [^ ]+ \.\.\. ok$/ && ($2 in skipped) { $4 = "skipped" }

# test result: ok. 12 passed; 0 failed; 0 ignored; …
/^test result: / {
    count = 0
    for (test in skipped) count++
    $4 -= count
    if (count > 0) $7 = $7 " " count " skipped;"
}

{ print }
