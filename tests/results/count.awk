# Usage: awk [-v skips_fail=1] -f count.awk OUTPUT...
#
# Adds up the results of test programs after mark-skips.awk, and says what the skipped tests need.
# Fails if a test has failed, or none has passed.

sub(/^SKIPPED [^ ]+ needs /, "") {
    if (!($0 in tests_needing)) needs[++need_count] = $0
    tests_needing[$0]++
}

/^test result: / {
    for (i = 2; i <= NF; i++) {
        if ($i == "passed;") passed += $(i - 1)
        if ($i == "failed;") failed += $(i - 1)
        if ($i == "skipped;") skipped += $(i - 1)
    }
}

END {
    if (need_count > 0) {
        print "\nTests that were skipped, wholly or in part, by what they need:"
        for (i = 1; i <= need_count; i++) printf "%5d  %s\n", tests_needing[needs[i]], needs[i]
        print "`make setup` installs the missing programs."
        if (skips_fail) print "A skipped test is a failure here."
    }
    printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
    exit (passed == 0 || failed > 0 || (skips_fail && need_count > 0))
}
