# shellcheck shell=bash
# Functions for scripts that run nodes in the current directory. The script sets program, memory, and host[NODE] to a
# loopback address for each node.
declare -A pid=()
trap 'kill "${pid[@]}" 2>/dev/null || true; wait' EXIT

admin() { "$program" "${@:2}" --admin "${host[$1]}:17070"; }

# metric NODE NAME prints the sum of a metric's series.
metric() {
  curl -sf "${host[$1]}:17070/metrics" | awk -v name="$2" '$1 ~ "^" name "([{]|$)" { sum += $NF } END { printf "%f", sum }'
}

cpu_seconds() { awk -v tick="$(getconf CLK_TCK)" '{ print ($14 + $15) / tick }' "/proc/${pid[$1]}/stat"; }

peak_mib() { awk '$1 == "VmHWM:" { print $2 / 1024 }' "/proc/${pid[$1]}/status"; }

holds() { jq -ne "$1" >/dev/null; }

# await NODE COMMAND... repeats a command until it succeeds. It fails after two hours, or if the node exits.
await() {
  local deadline=$((SECONDS + 7200))
  until "${@:2}" >/dev/null 2>&1; do
    kill -0 "${pid[$1]}"
    [ "$SECONDS" -lt "$deadline" ]
    sleep 1
  done
}

# launch NODE FLAG... starts a node's process.
launch() {
  local at=${host[$1]}
  echo 'copy-rate: 1024' >"$1.yaml" # shortens the scrub that follows every start
  "$program" serve --config "$1.yaml" --node-id "$1" --data "$1" --memory "$memory" --http "$at:18080" \
    --grpc "$at:19090" --admin "$at:17070" --peer "$at:17080" --gossip "$at:17946" "${@:2}" >>"$1.log" 2>&1 &
  pid[$1]=$!
}

# stop NODE kills a node if it is running.
stop() {
  [ -z "${pid[$1]:-}" ] || { kill -9 "${pid[$1]}"; wait "${pid[$1]}" 2>/dev/null || true; }
  unset "pid[$1]"
}

is_idle() {
  local before
  before=$(cpu_seconds "$1")
  sleep 6
  holds "$(cpu_seconds "$1") - $before < 0.4"
}
