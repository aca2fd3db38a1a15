# Completion for bash; made by: bellwether completion bash
_bellwether_jobs() {
    "${COMP_WORDS[0]}" completion --job-names "$current" 2>/dev/null
}
_bellwether() {
    local current=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}
    local command=bellwether word options= words=(-W "")
    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        case "$command $word" in
            {names}) command+=" $word" ;;
        esac
    done
    case $command in
{commands}
    esac
    [[ $current != -* ]] || words=(-W "$options")
    mapfile -t COMPREPLY < <(compgen "${words[@]}" -- "$current")
}
complete -F _bellwether bellwether
