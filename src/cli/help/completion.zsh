#compdef bellwether
# Completion for zsh; made by: bellwether completion zsh
_bellwether_values() {
    local -a names=(${(f)"$($program completion --word=${^typed} 2>/dev/null)"})
    compadd -a names
}
_bellwether_commands() {
    _describe command subcommands
}
_bellwether() {
    local program=$words[1] command=bellwether word
    local -a subcommands typed=("${(@)words[2,CURRENT-1]}" "$PREFIX")
    for word in "${(@)words[2,CURRENT-1]}"; do
        case "$command $word" in
            {names}) command+=" $word" ;;
        esac
    done
    case $command in
{commands}
    esac
}
if [ "$funcstack[1]" = _bellwether ]; then
    _bellwether "$@"
else
    compdef _bellwether bellwether
fi
