# The tables of bench/centres, as Markdown. They use the last phase of each result of `vertebra bench run`.

def cell: if type != "number" then . // "-" elif fabs < 10 then . * 100 | round / 100 else round end | tostring;
def row: "| " + (map(cell) | join(" | ")) + " |";
def table(headings; rows): "", (headings | row, "|---" * length + "|"), (rows | row);
def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;

# rates returns the successes a second, by operation.
def rates: .phases[-1] | .seconds as $seconds | reduce .operations[] as $o ({}; .[$o.name] += $o.count / $seconds);
def rate: rates | add;
def cores: .phases[-1] | ([.servers[].cpu_us] | add) / .seconds / 1e6;
def failed: [.phases[-1] | .unsent // 0, (.operations[].errors // {})[]] | add;

# steps lists the rates in one data centre that add up to the given shares of a run's rate.
def steps(shares): [rate * shares / 3 | ceil] | join(",");

# ratio describes new/old over the pairs of turns, or returns null if there is one build.
def ratio(figure):
  [group_by(.turn)[] | select(length == 2) | sort_by(.build) | map(figure) | .[0] / .[1]]
  | if . == [] then null else "\(median | cell) (\(min | cell) to \(max | cell))" end;

# comparison takes files named CLIENT_BUILD_TURN.json, and shows medians.
def comparison:
  [inputs | {rate: rate, cpu: (cores / rate * 1e6), failed: failed}
    + (input_filename | capture("(?<client>[^/_]+)_(?<build>old|new)_(?<turn>[0-9]+).json$"))]
  | table(["client", "build", "requests/s", "server CPU, µs", "failed"];
      group_by([.client, .build])[]
      | [.[0].client, .[0].build, (map(.rate), map(.cpu) | median), (map(.failed) | add)]),
    table(["client", "requests/s, new/old", "server CPU, new/old"];
      group_by(.client)[] | [.[0].client, ratio(.rate), ratio(.cpu)]);

# faults takes the lines of reports named FAULT_BUILD_TURN.md, and shows medians. A short turn has no p99.
def faults:
  def figure(column): map(column | tonumber?) | if . == [] then null else median end;
  [inputs | gsub("[ ,]"; "") | split("|") | select(.[2] == "read" or .[2] == "write")
    | (input_filename | capture("(?<fault>[a-z]+)_(?<build>old|new)_[0-9]+.md$") | [.fault, .build]) + .[2:]]
  | table(["dc1", "build", "kind", "p50, ms", "p99, ms", "failed"];
      group_by([.[2], .[0], .[1]])[] | .[0][:3] + [figure(.[4]), figure(.[5]), (map(.[6] | tonumber) | add)]);

# cores_at returns the cores that a run's operations need at the given CPU seconds for each. It skips the others.
def cores_at($costs): rates | to_entries | map(.value * ($costs[.key] // 0)) | add;

# prediction takes the three results of the reference run, and then one for each operation. A run of releases must also
# place orders, so each cost excludes those of the earlier operations, and that of the idle cluster.
def prediction($idle):
  [inputs] | .[:3] as $reference | .[3:]
  | (reduce .[] as $run ({}; . as $known | $run.settings.workload as $name
      | .[$name] = ($run | if rates[$name] > 0 then (cores - $idle - cores_at($known)) / rates[$name] else null end))
    ) as $costs
  | table(["operation", "alone, requests/s", "failed", "server CPU, µs", "in the reference run, requests/s"];
      .[] | .settings.workload as $name
      | [$name, rates[$name], failed, ($costs[$name] | values * 1e6) // null, ($reference | map(rates[$name]) | add)]),
    table(["idle cores", "predicted cores", "measured cores", "predicted/measured"];
      $reference | [$idle, $idle + (map(cores_at($costs)) | add), (map(cores) | add)]
      | if all($costs[]; . != null) then . + [.[1] / .[2]] else [.[0], null, .[2], "an operation is missing"] end);

# usage takes two outputs of read_usage. It misses gossip, and connections that closed in between.
def usage:
  [inputs] as [$before, $after]
  | table(["node", "to nodes, kB/s", "from nodes, kB/s", "to clients, kB/s", "from clients, kB/s", "raft log syncs/s"];
      ($after.nodes | keys[]) as $node | $before.nodes[$node] as $a | $after.nodes[$node] as $b
      | def growth(counter): (($b | counter) - ($a | counter // 0)) / ($b.time - $a.time);
        def traffic($ports): ("sent", "received") as $way
          | [0, (($b.connections | keys[] | select(test(":(\($ports)) "))) as $c | growth(.connections[$c][$way]))] | add;
        [$node, (traffic("17080", "18080|19090") / 1000), growth(.syncs)]),
    table(["disk", "reads/s", "writes/s", "read, kB/s", "written, kB/s"];
      def third(counter): (($after.disk | counter) - ($before.disk | counter)) / ($after.time - $before.time) / 3;
      select($after.disk) # the sizes are in sectors
      | ["mean of the nodes", third(.reads), third(.writes), (third(.read), third(.written) | . * 0.512)]);

def split_time($people; $seconds): table(["people in the shard", "split, s"]; [$people, $seconds]);
