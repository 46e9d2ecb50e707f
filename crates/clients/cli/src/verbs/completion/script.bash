_PROGRAM() {
    local line=${COMP_LINE:0:COMP_POINT} words candidate
    read -ra words <<<"$line"
    [[ $line == *[[:space:]] ]] && words+=("")
    # bash replaces only what follows the last = or : of a word.
    local kept=${words[${#words[@]} - 1]%"$2"}
    COMPREPLY=()
    while IFS= read -r candidate; do
        case $candidate in
            :files) compopt -o default 2>/dev/null; continue ;;
        esac
        printf -v candidate %q "${candidate#"$kept"}"
        COMPREPLY+=("$candidate")
    done <<<"$(PROGRAM __complete -- "${words[@]:1}" </dev/null 2>/dev/null)"
    [[ ${COMPREPLY[0]-} != "''" ]] || COMPREPLY=()
}
if type compopt >/dev/null 2>&1; then
    complete -F _PROGRAM PROGRAM
else
    complete -o default -F _PROGRAM PROGRAM
fi
