function __PROGRAM_complete
    set -l words (commandline -opc)
    set -e words[1]
    set -l last (commandline -ct)
    for candidate in (PROGRAM __complete -- $words "$last" </dev/null 2>/dev/null)
        if test "$candidate" = :files
            __fish_complete_path "$last"
        else
            printf '%s\n' $candidate
        end
    end
end
complete -c PROGRAM -f -a '(__PROGRAM_complete)'
