#!/bin/sh
# Runs a cluster on this machine, with C coordinators, V volumes and G gateways as separate
# processes. Ctrl-C stops them all, the gateways first. If a process exits before the cluster is
# ready, the script stops the others too. If one exits later, the script reports it and the others
# keep running.
#
#   deploy/serve.sh [C [V [G]]]      default: 3 3 1
#
#   MINIKV_DATA                      directory for data and logs; default ./data
#   MINIKV_ROOT_USER, _ROOT_PASSWORD credentials of root; required
#   MINIKV_BIN                       default: bin/minikv of this repository, built if it is missing
#   MINIKV_REPLICATION               default: 3, or V if that is less
#
#   MINIKV_S3, MINIKV_REST           addresses of the first gateway; default 127.0.0.1:9000 and 127.0.0.1:5000
#
# Further gateways use the following ports. The coordinators' ports begin at the REST port of the
# first start plus 110, and the volumes' ports at that port plus 510. The first start also generates
# the cluster secret, which is kept in the data directory.
set -eu

coordinators=${1:-3}
volumes=${2:-3}
gateways=${3:-1}
case "$coordinators$volumes$gateways" in
*[!0-9]*|'') echo "usage: $0 [coordinators [volumes [gateways]]]" >&2; exit 2 ;;
esac
if [ "$coordinators" -lt 1 ] || [ "$volumes" -lt 1 ] || [ "$gateways" -lt 1 ]; then
	echo "$0: at least one coordinator, one volume and one gateway" >&2
	exit 2
fi
s3=${MINIKV_S3:-127.0.0.1:9000}
rest=${MINIKV_REST:-127.0.0.1:5000}
unset MINIKV_S3 MINIKV_REST
s3_port=${s3##*:}
rest_port=${rest##*:}
for address in "$s3" "$rest"; do
	port=${address##*:}
	case "$address" in *:*) ;; *) port='' ;; esac
	case "$port" in
	*[!0-9]*|'') echo "$0: MINIKV_S3 and MINIKV_REST are host:port, not $address" >&2; exit 2 ;;
	esac
done
if [ -z "${MINIKV_ROOT_USER:-}" ] || [ -z "${MINIKV_ROOT_PASSWORD:-}" ]; then
	echo "$0: set MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD" >&2
	exit 2
fi

root=$(cd "$(dirname "$0")/.." && pwd)
bin=${MINIKV_BIN:-$root/bin/minikv}
[ -x "$bin" ] || make -C "$root" build
data=${MINIKV_DATA:-./data}
unset MINIKV_DATA
umask 077
mkdir -p "$data"
data=$(cd "$data" && pwd)
if [ ! -s "$data/cluster-secret" ]; then
	od -An -tx1 -N32 /dev/urandom | tr -d ' \n' >"$data/cluster-secret"
fi
MINIKV_CLUSTER_SECRET=$(cat "$data/cluster-secret")
export MINIKV_CLUSTER_SECRET
MINIKV_REPLICATION=${MINIKV_REPLICATION:-$([ "$volumes" -lt 3 ] && echo "$volumes" || echo 3)}
export MINIKV_REPLICATION

# Coordinators and volumes keep the ports of the first start, even if the gateways' ports change.
[ -s "$data/first-port" ] || echo "$rest_port" >"$data/first-port"
first_port=$(cat "$data/first-port")

cluster=''
join=''
i=1
while [ "$i" -le "$coordinators" ]; do
	rpc=$((first_port + 100 + i * 10))
	cluster="$cluster${cluster:+,}c$i=127.0.0.1:$rpc"
	join="$join${join:+,}127.0.0.1:$rpc"
	i=$((i + 1))
done

gateway_pids=''
store_pids=''
running=''
# The gateways stop first, so that their running requests can still reach the other nodes. Because
# of setsid, Ctrl-C reaches only this script; otherwise a node would get two signals, and the second
# would end it immediately. A second Ctrl-C kills all processes.
stop() {
	trap - EXIT
	trap 'kill -9 $gateway_pids $store_pids 2>/dev/null; exit 1' INT TERM HUP
	for pids in "$gateway_pids" "$store_pids"; do
		for pid in $pids; do kill "$pid" 2>/dev/null || true; done
		for pid in $pids; do wait "$pid" 2>/dev/null || true; done
	done
	exit "${1:-0}"
}
trap 'stop 0' INT TERM HUP
trap 'stop 1' EXIT

start() { # arguments: NAME ROLES FLAGS...
	name=$1
	roles=$2
	shift 2
	setsid "$bin" serve --node "$name" --roles "$roles" --data "$data/$name" "$@" >>"$data/$name.log" 2>&1 &
	if [ "$roles" = gateway ]; then gateway_pids="$gateway_pids $!"; else store_pids="$store_pids $!"; fi
	running="$running $name:$!"
}

i=1
while [ "$i" -le "$coordinators" ]; do
	rpc=$((first_port + 100 + i * 10))
	start "c$i" coordinator --cluster "$cluster" --cluster-volumes "$volumes" --raft "127.0.0.1:$((rpc + 1))" --rest "127.0.0.1:$((rpc + 2))"
	i=$((i + 1))
done
i=1
while [ "$i" -le "$volumes" ]; do
	rpc=$((first_port + 500 + i * 10))
	start "v$i" volume --join "$join" --rpc "127.0.0.1:$rpc" --rest "127.0.0.1:$((rpc + 2))"
	i=$((i + 1))
done
i=1
while [ "$i" -le "$gateways" ]; do
	own_s3=${s3%:*}:$((s3_port + i - 1))
	own_rest=${rest%:*}:$((rest_port + i - 1))
	start "g$i" gateway --join "$join" --rpc "127.0.0.1:$((first_port + 400 + i * 10))" --s3 "$own_s3" --rest "$own_rest"
	echo "S3    http://$own_s3"
	echo "REST  http://$own_rest"
	echo "Console http://$own_rest/console/"
	i=$((i + 1))
done
echo "logs  $data/*.log"

# ready succeeds if the first gateway responds, and its status lists this cluster's gateway g1.
ready() {
	answer=$(MINIKV_ACCESS_KEY=$MINIKV_ROOT_USER MINIKV_SECRET_KEY=$MINIKV_ROOT_PASSWORD \
		"$bin" status --endpoint "http://$rest" 2>/dev/null) || [ $? -eq 8 ] || return 1
	case "$answer" in *"
g1 "*) ;; *) return 1 ;; esac
}

state=starting
while [ -n "$running" ]; do
	sleep 1 || true
	left=''
	for p in $running; do
		if kill -0 "${p#*:}" 2>/dev/null; then
			left="$left $p"
			continue
		fi
		name=${p%:*}
		echo "$0: $name has ended; the end of its log:" >&2
		tail -n 1 "$data/$name.log" >&2
		[ "$state" = ready ] || stop 1
	done
	running=$left
	if [ "$state" = starting ] && ready; then
		state=ready
		echo ready
	fi
done
echo "$0: all processes have ended" >&2
exit 1
