# This is the prelude for the commands of one documentation page, which commands_test.go appends to
# it as a reader would type them. A DEBUG trap calls step before each command, to start servers in
# the background, wait until they are ready, and skip the commands that NOT_RUN lists.
shopt -s extdebug expand_aliases
set +E
unset MAKEFLAGS MAKELEVEL       # inherited from the make that runs this test
unset AWS_CA_BUNDLE AWS_PROFILE # Debian's rclone fails if AWS_CA_BUNDLE is set
exec 9>&1                       # fd 9 reaches the test's output even from within $(...)
printf '%s\n' fail-with-body silent show-error >"$HOME/.curlrc"
_servers=() _starting=() _nodes=0 _left_out=
read -ra _s3 <<<"$NODES_S3"
read -ra _rest <<<"$NODES_REST"

# ready ADDRESS succeeds if the server with that REST address reports that it is ready.
ready() {
  local code=
  { exec 3<>"/dev/tcp/${1%:*}/${1##*:}" && printf 'GET /health/ready HTTP/1.0\r\n\r\n' >&3 && read -r _ code _ <&3; } 2>/dev/null
  [ "$code" = 200 ] || { [ "$code" = 400 ] && curl --insecure "https://$1/health/ready" >/dev/null 2>&1; } # 400 means that the port uses TLS
}
# await waits until the servers that were just started are ready.
await() {
  local rest pid
  for rest in "${_starting[@]}"; do
    until ready "$rest"; do
      for pid in "${_servers[@]}"; do
        kill -0 "$pid" 2>/dev/null || { echo "FAILED: a server has ended" >&9; exit 1; }
      done
      sleep 0.05
    done
  done
  _starting=()
}
# end stops all servers and waits for them to exit.
end() {
  local pid
  for pid in "${_servers[@]}"; do # wait for the exec, because the subshell could lose the signal before it
    while [ "$(cat "/proc/$pid/comm" 2>/dev/null)" = bash ]; do sleep 0.01; done
  done
  [ ${#_servers[@]} = 0 ] || kill "${_servers[@]}" 2>/dev/null
  wait
  _servers=() _starting=() _nodes=0
}

# step COMMAND runs before each command of the page. If it returns 1, bash skips the command
# (extdebug), either because step has run it or because NOT_RUN lists it.
step() {
  local line=$1 pattern data rest
  [ "$line" != 'trap - DEBUG' ] || return 0 # the end of the page
  _left_out=1
  case $line in
  'make run'* | 'deploy/serve.sh '*)
    end
    eval "exec $line" >>"$SCRATCH/servers.log" 2>&1 9>&- &
    _servers+=($!) _starting+=("$MINIKV_REST")
    return 1
    ;;
  'stop_servers'*) # replaces the page's comment "Stop the server"
    await
    end
    return 1
    ;;
  'minikv serve'*)
    [ $_nodes != 0 ] || end
    [[ $line != *--join* ]] || await # the cluster must be ready before a node joins
    data=$SCRATCH/data
    [[ $line != *--node* ]] || data=$SCRATCH/node$_nodes
    rest=${_rest[_nodes]}
    [[ ! $line =~ --rest\ ([^ ]+) ]] || rest=${BASH_REMATCH[1]}
    eval "MINIKV_DATA=$data MINIKV_S3=${_s3[_nodes]} MINIKV_REST=$rest exec $line" \
      >>"$SCRATCH/servers.log" 2>&1 9>&- &
    _servers+=($!) _starting+=("$rest") _nodes=$((_nodes + 1))
    return 1
    ;;
  esac
  while IFS= read -r pattern; do
    [[ $line != "$pattern"* ]] || { echo "--- not run: $line" >&9; return 1; }
  done <<<"$NOT_RUN"
  _left_out=
  await
  [[ $line != 'minikv volume '* ]] || end # these commands need a stopped server
  echo "--- $line" >&9
}
failed() {
  [ -z "$_left_out" ] || return 0
  trap - DEBUG
  echo "FAILED: $1" >&9
  jobs -p | xargs kill 2>/dev/null # end waits for the page's own background commands too
  exit 1
}
trap 'trap - DEBUG; end' EXIT
trap 'failed "$BASH_COMMAND"' ERR
trap 'step "$BASH_COMMAND"' DEBUG
