# Completion for bash; made by: bellwether completion bash
_bellwether_values() {
    local word previous= line=()
    for word in "${COMP_WORDS[@]:1:COMP_CWORD}"; do
        # Bash splits words at these characters.
        if [[ $word == [=:] || $previous == [=:] ]]; then
            line[${#line[@]} - 1]+=$word
        else
            line+=("--word=$word")
        fi
        previous=$word
    done
    "${COMP_WORDS[0]}" completion "${line[@]}" 2>/dev/null
}
_bellwether() {
    local current=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}
    local command=bellwether word options= words=(-W "")
    [[ $before != = ]] || before=${COMP_WORDS[COMP_CWORD - 2]}
    [[ $current != = ]] || current=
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
