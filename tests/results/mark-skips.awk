# Usage: awk [-v lacking=REGEX] -f mark-skips.awk SKIPS OUTPUT
#
# Prints the output of a test program, in which a skipped test no longer counts as passed. SKIPS has
# the lines of tests/needs, `SKIPPED TEST needs WHAT`, which are printed first.
#
# `lacking` matches each WHAT that the run lacks on purpose. A test that needs nothing else counts
# as ignored: neither as passed nor as skipped.

FILENAME == ARGV[1] {
    if (lacking != "" && $0 ~ ("^SKIPPED [^ ]+ needs (" lacking ")$")) {
        if (!($2 in results)) results[$2] = "ignored"
    } else {
        results[$2] = "skipped"
        if (!seen[$0]++) print
    }
    next
}

# The list of failures. A test that has skipped one row and failed in another has failed.
/^    [^ ]+$/ { delete results[$1] }

/^test [^ ]+ \.\.\. ok$/ && ($2 in results) { $4 = results[$2] }

# test result: ok. 12 passed; 0 failed; 0 ignored; …
/^test result: / {
    split("", count)
    for (test in results) count[results[test]]++
    $4 -= count["skipped"] + count["ignored"]
    $8 += count["ignored"]
    if (count["skipped"] > 0) $7 = $7 " " count["skipped"] " skipped;"
}

{ print }
