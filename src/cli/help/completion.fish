# Completion for fish; made by: bellwether completion fish

# Whether the words before the cursor name one of the commands in $argv.
function __bellwether_is
    set -l words (commandline -opc)
    set -e words[1]
    set -l name bellwether
    for word in $words
        if contains -- "$name $word" {names}
            set name "$name $word"
        end
    end
    contains -- $name $argv
end

function __bellwether_values
    set -l words (commandline -opc)
    set -l start (commandline -ct)
    type -q -- $words[1]; and $words[1] completion --word=$words[2..-1] --word="$start" 2>/dev/null
end

complete -c bellwether -f
{commands}
