package datacmd

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/cmd/vertebra/auditdir"
	"vertebra/cmd/vertebra/cli"
	"vertebra/consensus/dial"
)

// RecoverCommand returns the recover command.
func RecoverCommand(p *cli.Program) *cobra.Command {
	var data string
	var yes, force bool
	var shards, lost []string
	var source cli.KeySource
	var archives archiveCheck
	cmd := cli.Command("recover --data DIR", "Recover from a stopped node's data directory after the majority is permanently lost", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var ids []base.ShardID
		for _, name := range shards {
			id, err := strconv.ParseUint(strings.Replace(strings.ToLower(strings.TrimSpace(name)), "control", "0", 1), 10, 16)
			if err != nil {
				return cli.UsageError(&cli.SettingError{Name: "shard", Reason: fmt.Sprintf("%q is neither a number nor control", name)})
			}
			ids = append(ids, base.ShardID(id))
		}
		slices.Sort(ids)
		ids = slices.Compact(ids)
		keys, err := source.Open(ctx)
		if err != nil {
			return cli.UsageError(err)
		}
		remains, err := recovery.Inspect(data, keys)
		if err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		if err := printSurvivingShards(p.Stdout, remains, ids); err != nil {
			return err
		}
		if err := remains.MayRecover(ids, lost); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		reject := func(reason error) error {
			if yes {
				return fmt.Errorf("recover: %w", reason)
			}
			_, err := fmt.Fprintf(p.Stdout, "Nothing was changed, and --yes would be refused: %v\n", reason)
			return err
		}
		if err := archives.compare(ctx, p.Stdout, remains, ids, keys); err != nil {
			return reject(err)
		}
		erasures, protections, err := archives.search(ctx, p.Stdout, remains, ids, keys)
		if err != nil {
			return reject(err)
		}
		what, givenUp := "the cluster is", remains.Others
		if len(ids) > 0 {
			what = "these shards are"
			givenUp = slices.DeleteFunc(slices.Clone(givenUp), func(of placement.Node) bool { return !slices.Contains(lost, of.ID) })
		}
		if !yes {
			_, err := fmt.Fprintf(p.Stdout, "Nothing was changed. With --yes %s recovered from this directory.\n", what)
			return err
		}
		if up := reachableNodes(ctx, givenUp); len(up) > 0 && !force {
			return fmt.Errorf("recover: %s answers: stop it first, or there will be two independent clusters. "+
				"Use --force if another program has that address", strings.Join(up, ", "))
		}
		done := " is the whole cluster now. Start it, then add nodes with empty data folders."
		if len(ids) > 0 {
			done = " is the only voter of these shards now. Start it: the cluster gives them further voters. Recover them on no other node."
			err = recovery.RecoverShards(ctx, data, keys, ids, lost)
		} else {
			if remains.ReadOnlyCentre != "" {
				done += fmt.Sprintf("\nThe data centre %s is no longer read-only: its nodes vote.", remains.ReadOnlyCentre)
			}
			err = recovery.Recover(ctx, data, keys, auditdir.Name)
		}
		if err == nil {
			err = applyProtections(ctx, p.Stdout, data, keys, ids, protections, remains.Version)
		}
		if err == nil {
			err = applyErasures(ctx, p.Stdout, recovery.ErasureOptions{Dir: data, Keys: keys, Shards: ids, Found: erasures})
		}
		if err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		_, err = fmt.Fprintf(p.Stdout, "%s%s\n%s", remains.Identity.Node, done, oldNodesWarning(givenUp))
		return err
	})
	cmd.Flags().StringVar(&data, "data", "", "data directory of a node that is not running")
	cmd.Flags().BoolVar(&yes, "yes", false, "perform the recovery; by default the command only reports")
	cmd.Flags().BoolVar(&force, "force", false, "continue even if another node's address accepts connections")
	cmd.Flags().StringSliceVar(&shards, "shard", nil, "recover only these shards, by number or as control, and keep the other nodes (default: the whole cluster)")
	cmd.Flags().StringSliceVar(&lost, "lost", nil, "with --shard control: the lost nodes to remove")
	archives.flags(cmd.Flags())
	source.Flags(cmd.Flags())
	_ = cmd.MarkFlagRequired("data") // an error only when the flag does not exist
	return cmd
}

// printSurvivingShards prints how complete each selected shard is.
func printSurvivingShards(out io.Writer, r recovery.SurvivingState, only []base.ShardID) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SHARD\tLAST ENTRY\tTERM\tCOMPLETE TO\tVOTERS")
	missing := 0
	for _, s := range r.Shards {
		if len(only) > 0 && !slices.Contains(only, s.Shard) {
			continue
		}
		voters := fmt.Sprintf("%d of %d: %s", len(s.Voters), s.VoterCount, strings.Join(s.Voters, " "))
		name := fmt.Sprint(s.Shard)
		if s.Shard == 0 {
			name = "control"
		}
		if s.Missing {
			missing++
			fmt.Fprintf(table, "%s\t-\t-\tmissing or incomplete\t%s\n", name, voters)
			continue
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\t%s\n", name, s.Last, s.Term, s.CompleteTo.UTC().Format("2006-01-02 15:04:05.000 MST"), voters)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if missing > 0 && len(only) == 0 {
		_, err := fmt.Fprintf(out, "%s cannot become the whole cluster: %d shards are missing. Try the folder of another node, or recover single shards with --shard.\n", r.Identity.Node, missing)
		return err
	}
	_, err := fmt.Fprintln(out, "Every write acknowledged before these times is here. Later writes are missing if only the lost nodes had them.\n"+
		"If several directories survive, choose the one with the highest terms, and then with the highest entries.")
	return err
}

// oldNodesWarning returns a warning about the nodes that must not return with their old data.
func oldNodesWarning(others []placement.Node) string {
	if len(others) == 0 {
		return ""
	}
	names := make([]string, len(others))
	for i, of := range others {
		names[i] = of.ID
	}
	return fmt.Sprintf("Never start %s on their old data folders: they exit on contact with this cluster, but without contact they would revive the old one. Empty the folders.\n", strings.Join(names, ", "))
}

// reachableNodes returns the nodes whose peer addresses accept connections.
func reachableNodes(ctx context.Context, nodes []placement.Node) (up []string) {
	dialler := dial.Dialer{Timeout: 2 * time.Second}
	responses := make([]bool, len(nodes))
	var asking sync.WaitGroup
	for i, of := range nodes {
		asking.Go(func() {
			gossip, _ := netip.ParseAddrPort(of.Addresses.Gossip) // the dialler ignores a zero address
			conn, err := dialler.DialPeer(ctx, of.Addresses.Peer, gossip.Addr())
			if responses[i] = err == nil; responses[i] {
				_ = conn.Close()
			}
		})
	}
	asking.Wait()
	for i, of := range nodes {
		if responses[i] {
			up = append(up, fmt.Sprintf("%s (%s)", of.ID, of.Addresses.Peer))
		}
	}
	return up
}
