# An init container runs again whenever its pod is replaced.
restored=/var/lib/postgresql/restored
[ ! -e $restored ] || exit 0
tenurectl backup restore "$@"
touch $restored
