# shellcheck shell=bash
# The clusters of bench/centres, in the current directory. Each build has its own, with a population that it imported
# itself, so that a turn needs neither a restart nor an upgrade. A node's name ends with that of its data centre.
declare -A host=([dc1]=127.0.0.21 [dc2]=127.0.0.22 [dc3]=127.0.0.23
  [old-dc1]=127.0.0.24 [old-dc2]=127.0.0.25 [old-dc3]=127.0.0.26)

# use BUILD selects the program and the cluster on which the other functions act.
use() {
  program=${programs[$1]} prefix=
  [ "$1" = new ] || prefix=$1-
  nodes=("$prefix"dc{1,2,3}) first=${prefix}dc1
  secure=(--certs "${prefix}certs" --profile "${prefix}profile.json")
}

# addresses [PORT] lists the nodes' addresses, with commas.
addresses() {
  local node
  for node in "${nodes[@]}"; do echo "${host[$node]}${1:+:$1}"; done | paste -sd ,
}

# set_links JSON [CUTS] sets the one-way delays from a list of [from, to, delay].
set_links() {
  local node
  for node in "${nodes[@]}"; do
    jq -n --arg node "$node" --arg at "${host[$node]}" \
      '{($node): {dc: $node[-3:], peer: "\($at):17080", gossip: "\($at):17946"}}'
  done | jq -s --argjson links "$1" --argjson cuts "${2:-[]}" \
    '{nodes: add, $cuts, links: $links | map({from: .[0], to: .[1], delay: .[2], bothWays: true})}' >links.new
  mv links.new "${prefix}links.json"
}

# set_dc1 healthy|slow|lost separates the data centres.
set_dc1() {
  local extra=0 cuts=
  [ "$1" != slow ] || extra=100
  [ "$1" != lost ] || cuts='[{"from": "dc1", "to": "*", "cut": "stall", "bothWays": true}]'
  set_links "$(printf '[["dc1", "dc2", "%dms"], ["dc1", "dc3", "%dms"], ["dc2", "dc3", "35ms"]]' \
    $((10 + extra)) $((20 + extra)))" "$cuts"
}

stop_all() {
  local node running=()
  for node in "${nodes[@]}"; do
    [ -z "${pid[$node]:-}" ] || running+=("${pid[$node]}")
    unset "pid[$node]"
  done
  [ ${#running[@]} -eq 0 ] || { kill "${running[@]}"; wait "${running[@]}"; }
}

# start_all LEASES starts the nodes, or restarts them.
start_all() {
  local node expect=1
  stop_all
  for node in "${nodes[@]}"; do
    launch "$node" --dc "${node#"$prefix"}" --certs "${prefix}certs" --wan "${prefix}links.json" --read-leases="$1" \
      --bootstrap-expect "$expect" --join "${host[$first]}:17946" --public-url "https://${host[$node]}:18080"
    expect=0
  done
}

is_replicated() {
  admin "$first" cluster status --json | jq -e 'all(.shards[]; [.replicas[] | select(.role == "voter")] | length == 3)'
}

is_spread() {
  admin "$first" cluster status --json |
    jq -e '.healthy and .settled and all(.shards[]; (.replicas | length) == 3 and .leader == .preferred)'
}

is_idle_or_past() { [ "$SECONDS" -ge "$2" ] || is_idle "$1"; }

# await_idle SECONDS waits until the nodes of all builds are idle, for about that long at most.
await_idle() {
  local node waiter waiters=()
  for node in "${!pid[@]}"; do
    await "$node" is_idle_or_past "$node" $((SECONDS + $1)) &
    waiters+=($!)
  done
  for waiter in "${waiters[@]}"; do wait "$waiter"; done
}

settle() {
  local build
  sleep 35 # the nodes measure their links before they place the leaders
  for build in "${!programs[@]}"; do
    use "$build"
    await "$first" is_spread
  done
  await_idle "${SETTLE:-7000}"
}

# create_cluster POPULATION writes set-up.json last, so that file marks a cluster that can be reused.
create_cluster() {
  local node began restore_seconds copy_seconds state_bytes
  rm -f "${prefix}set-up.json"
  "$program" certs dev --prescribers --out "${prefix}certs" --nodes "$(IFS=,; echo "${nodes[*]}")" \
    --host "$(addresses)"
  "$program" generate --patients "$people" --national-density --benchmark --years "$years" |
    "$program" import - --to archive
  began=$EPOCHREALTIME
  "$program" backup restore archive --data "$first" --node-id "$first" --dc dc1
  restore_seconds=$(jq -n "$EPOCHREALTIME - $began")
  state_bytes=$(du -sb "$first/state" | cut -f 1)
  rm -r archive
  set_links '[]'
  start_all true
  for node in "${nodes[@]:1}"; do await "$node" admin "$first" cluster add "$node"; done
  began=$EPOCHREALTIME
  await "$first" is_replicated
  copy_seconds=$(jq -n "$EPOCHREALTIME - $began")
  await "$first" is_spread
  "$program" bench prepare "${secure[@]}" --http "${host[$first]}:18080" --admin "${host[$first]}:17070" \
    --national-density --imported "$people" --people "$with_records" --skip-vaccinations
  set_dc1 healthy
  jq -n "$1 + {stateBytes: $state_bytes, restoreSeconds: $restore_seconds, copySeconds: $copy_seconds}" \
    >"${prefix}set-up.json"
}

# open_cluster starts the kept cluster, or else a new one.
open_cluster() {
  local population="{people: $people, years: $years, withRecords: $with_records}"
  if [ ! -e "${prefix}certs" ]; then
    create_cluster "$population" >&2
  elif jq -e "contains($population)" "${prefix}set-up.json" >/dev/null 2>&1; then
    start_all true
  else
    reject "the population in $PWD is incomplete, or is not $population: name another folder"
  fi
}

# close_cluster BUILD stops a cluster, and deletes it unless DATA is set.
close_cluster() {
  use "$1"
  stop_all
  unset "programs[$1]"
  [ -n "${DATA:-}" ] || rm -r "${nodes[@]}" "${prefix}certs" "${prefix}profile.json"
}
