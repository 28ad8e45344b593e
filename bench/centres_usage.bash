# shellcheck shell=bash
# Reads what the nodes of bench/centres use of the machine.

# node_usage NODE prints a node's counters. The nodes share an interface, so the bytes are those of each TCP connection.
node_usage() {
  ss -tinpHO | grep -F "pid=${pid[$1]}," | jq -Rn --arg node "$1" \
    --argjson syncs "$(metric "$1" vertebra_consensus_fsync_seconds_count)" '
    def counter($name): (capture("\\b\($name):(?<n>[0-9]+)").n | tonumber) // 0;
    {($node): {
      time: now, $syncs,
      connections: [inputs | {
        key: [scan("[0-9.]+:[0-9]+ ")][:2] | add,
        value: {sent: counter("bytes_sent"), received: counter("bytes_received")}
      }] | from_entries
    }}'
}

# read_usage prints the counters of all nodes and of their disk, because Linux counts no disk operations by process.
read_usage() {
  local node disk
  disk=$(awk '{ print "{reads: " $1 ", writes: " $5 ", read: " $3 ", written: " $7 "}" }' \
    "/sys/dev/block/$(stat -c %Hd:%Ld .)/stat") || disk=null
  for node in "${nodes[@]}"; do node_usage "$node"; done | jq -s "{time: now, nodes: add, disk: $disk}"
}

cluster_cpu_seconds() {
  local node
  for node in "${nodes[@]}"; do cpu_seconds "$node"; done | jq -s add
}

idle_cores() {
  local before
  before=$(cluster_cpu_seconds)
  sleep 5
  jq -n "($(cluster_cpu_seconds) - $before) / 5"
}
