/**
 * The scripts contain no command names. They ask tenurectl at each Tab, and never expand what it answers.
 * The answer is a line with `words`, `files` or `directories`, one line for each word, and an empty
 * line. The scripts stop at that line, because an unanswered name lookup can delay the exit.
 */
export const SCRIPTS = {
  bash: `# bash completion for tenurectl. Load it with: source <(tenurectl completion bash)
_tenurectl() {
  local kind word program=\${1/#\\~\\//$HOME/}
  COMPREPLY=()
  {
    IFS= read -r kind
    while IFS= read -r word && [[ -n $word ]]; do COMPREPLY+=("$word"); done
  } < <(printf %s "\${COMP_LINE:0:COMP_POINT}" |
    "$program" __complete bash -- "$COMP_WORDBREAKS" 2> /dev/null)
  case $kind in
    files) compopt -o default ;;
    directories) compopt -o dirnames ;;
  esac
}
complete -F _tenurectl tenurectl`,

  zsh: `#compdef tenurectl
# zsh completion for tenurectl. After compinit, load it with: source <(tenurectl completion zsh)
_tenurectl() {
  local kind word program=\${\${(Q)words[1]}/#\\~\\//$HOME/}
  local -a found
  {
    IFS= read -r kind
    while IFS= read -r word && [[ -n $word ]]; do found+=("$word"); done
  } < <(print -rn -- "\${words[1,CURRENT-1]} $QIPREFIX$PREFIX" |
    "$program" __complete zsh 2> /dev/null)
  [[ $PREFIX != --*=* ]] || compset -P 1 '*='
  case $kind in
    files) _files ;;
    directories) _files -/ ;;
    *) _describe tenurectl found ;;
  esac
}
if [[ \${funcstack[1]} == _tenurectl ]]; then _tenurectl "$@"; else compdef _tenurectl tenurectl; fi`,
} as const;

export type Shell = keyof typeof SCRIPTS;
