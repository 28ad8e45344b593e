package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/api"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/cluster/datadir"
	"vertebra/cluster/recovery"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage/sealed"
)

// momentFlags select a point in time in an archive.
type momentFlags struct{ at, backup, cluster string }

func (f *momentFlags) flags(flags *pflag.FlagSet) {
	flags.StringVar(&f.at, "at", "", "time such as 2026-12-24T06:00:00Z: use the newest point in time at or before it (default: the newest)")
	flags.StringVar(&f.backup, "backup", "", "use the point in time of the backup with this ID")
	flags.StringVar(&f.cluster, "cluster", "", "ID of the cluster, if the archive has several")
}

// choice parses the flags.
func (f momentFlags) choice() (archive.Choice, error) {
	want := archive.Choice{Backup: strings.TrimSpace(f.backup), Cluster: strings.ToLower(strings.TrimSpace(f.cluster))}
	if f.at != "" && f.backup != "" {
		return want, cli.UsageError(&cli.SettingError{Name: "at", Reason: "cannot be combined with --backup"})
	}
	var err error
	want.At, err = parseMoment("at", f.at)
	return want, err
}

// parseMoment parses the time in a flag, which may be empty. It also accepts the format of logs and status output. It
// requires a zone, because a guess could be an hour off.
func parseMoment(flag, value string) (time.Time, error) {
	if value == "" {
		return time.Time{}, nil
	}
	text := strings.Replace(strings.ToUpper(strings.Join(strings.Fields(value), " ")), " UTC", "Z", 1)
	at, err := time.Parse(time.RFC3339, strings.Replace(text, " ", "T", 1))
	if err != nil {
		const reason = "must be a time with seconds and a zone, such as 2026-12-24T06:00:00Z or 2026-06-24T07:00:00+01:00"
		return at, cli.UsageError(&cli.SettingError{Name: flag, Reason: reason})
	}
	return at, nil
}

func (f momentFlags) find(ctx context.Context, a *archive.Archive) (archive.Moment, error) {
	want, err := f.choice()
	if err != nil {
		return archive.Moment{}, err
	}
	m, err := a.Find(ctx, want)
	if errors.Is(err, archive.ErrSeveral) {
		return m, cli.UsageError(fmt.Errorf("%w: choose one with --cluster; vertebra backup list shows them", err))
	}
	return m, err
}

// restoreOptions holds the options of `backup restore`.
type restoreOptions struct {
	*cli.Program
	recovery.RestoreOptions
	moment          momentFlags
	newKeys         string
	shard           uint16
	exactly, dryRun bool
	successors      []string
	nodes           []string
	// untilFlag is the value of --until. until is that time, or the one with which an unfinished restore began.
	untilFlag string
	until     time.Time
}

func restoreCommand(p *cli.Program) *cobra.Command {
	r := &restoreOptions{Program: p}
	var cmd *cobra.Command
	cmd = archiveCommand("restore ARCHIVE --data DIR --node-id NAME --nodes NAME=DC,...", "Restore a point in time into an empty data directory, as a new cluster",
		cobra.ExactArgs(1), func(ctx context.Context, a *archive.Archive, keys *sealed.Keyring, args []string) (err error) {
			r.Archive, r.Keys = a, keys
			ofShard := cmd.Flags().Changed("shard")
			if err := r.check(ofShard); err != nil {
				return cli.UsageError(err)
			}
			if r.newKeys != "" {
				if r.Keys, err = sealed.OpenKeyring(ctx, sealed.FileSource{Path: r.newKeys}); err != nil {
					return cli.UsageError(&cli.SettingError{Name: "new-encryption-key-file", Reason: err.Error()})
				}
			}
			if ofShard {
				err = r.suggestIntact(ctx, r.oneShard(ctx), func(s archive.ShardCut) bool { return s.Shard == r.shard })
			} else {
				err = r.suggestIntact(ctx, r.whole(ctx), nil)
			}
			if errors.Is(err, objstore.ErrKey) && keys != nil && isUnencrypted(ctx, args[0]) {
				return &cli.StatusError{Status: cli.ExitFailed, Err: fmt.Errorf("backup restore: %w; to encrypt the data "+
					"directory of an unencrypted backup, pass --new-encryption-key-file instead", err)}
			}
			return err
		})
	flags := cmd.Flags()
	flags.StringVar(&r.Dir, "data", "", "empty directory to restore into; with --shard, a stopped node's data directory")
	flags.StringVar(&r.NodeID, "node-id", "", "name of the restored node")
	flags.StringVar(&r.DataCentre, "dc", "", "data centre of the restored node; required without --nodes")
	flags.StringSliceVar(&r.nodes, "nodes", nil, "all nodes of the new cluster with their data centres, such as n1=leeds,n2=london,n3=cardiff; "+
		"run the command on each, and it restores only that node's shards (default: all shards, as a cluster of one)")
	flags.StringVar(&r.untilFlag, "until", "", "ignore points in time after this one, so that all nodes read the same from an archive that still grows")
	flags.StringVar(&r.newKeys, "new-encryption-key-file", "", "file with the keys that encrypt the data directory (default: those of the archive)")
	flags.BoolVar(&r.exactly, "exactly", false, "undo later restrictions, opt-outs and revocations too; by default they are reapplied. With --shard, discard newer local data")
	flags.Uint16Var(&r.shard, "shard", 0, "restore only this shard, which has lost its majority, and keep the rest of the cluster")
	flags.BoolVar(&r.dryRun, "dry-run", false, "print the point in time and its size, and write nothing")
	flags.StringSliceVar(&r.successors, "successor", nil, "ID of a cluster that replaced this one; its restrictions, opt-outs and revocations are reapplied too (default: detected)")
	r.moment.flags(flags)
	_ = cmd.MarkFlagRequired("data") // an error only when the flag does not exist
	return cmd
}

// isUnencrypted reports whether an archive has a backup that can be read without keys.
func isUnencrypted(ctx context.Context, location string) bool {
	a, err := archive.Open(location, nil)
	if err != nil {
		return false
	}
	backups, _, err := a.Backups(ctx)
	return err == nil && len(backups) > 0
}

func (r *restoreOptions) check(ofShard bool) error {
	if r.Dir == "" {
		return &cli.SettingError{Name: "data", Reason: "is required"}
	}
	if ofShard && r.moment.at+r.moment.backup != "" && !r.exactly {
		return &cli.SettingError{Name: "shard", Reason: "with --at or --backup undoes the shard's later restrictions and opt-outs: add --exactly, or restore the newest point in time"}
	}
	if len(r.successors) > 0 && (ofShard || r.exactly) {
		return &cli.SettingError{Name: "successor", Reason: "cannot be combined with --shard or --exactly"}
	}
	if ofShard && (len(r.nodes) > 0 || r.untilFlag != "") {
		return &cli.SettingError{Name: "shard", Reason: "cannot be combined with --nodes or --until"}
	}
	if err := r.checkNodes(); err != nil {
		return err
	}
	for i, id := range r.successors {
		r.successors[i] = strings.ToLower(strings.TrimSpace(id))
	}
	for _, f := range [][2]string{{"node-id", r.NodeID}, {"dc", r.DataCentre}} {
		switch flag, name := f[0], f[1]; {
		case ofShard && name != "":
			return &cli.SettingError{Name: flag, Reason: "cannot be combined with --shard: the directory keeps its identity"}
		case !ofShard && name == "":
			return &cli.SettingError{Name: flag, Reason: "is required"}
		case !ofShard && !cli.ValidName(name):
			return &cli.SettingError{Name: flag, Reason: fmt.Sprintf("%q is not a name: lower-case letters, digits and dashes, 63 at most", name)}
		}
	}
	return nil
}

// selectMoment sets Moment. If the directory has an unfinished restore with the same options, it selects the point in
// time that the restore began with, and returns its source.
func (r *restoreOptions) selectMoment(ctx context.Context) (resumed *datadir.RestoreSource, err error) {
	want, err := r.moment.choice()
	if err != nil {
		return nil, err
	}
	if r.until, err = parseMoment("until", r.untilFlag); err != nil {
		return nil, err
	}
	r.Request = fmt.Sprintf("%s %q %q %t", archive.Stamp(want.At), want.Backup, want.Cluster, r.exactly)
	if !r.until.IsZero() {
		r.Request += " " + archive.Stamp(r.until)
	}
	flags := r.moment
	if begun, ok := datadir.UnfinishedRestore(r.Dir, r.Keys); ok && begun.Request == r.Request {
		resumed, flags.cluster = &begun, begun.Cluster
		if want.Backup == "" {
			flags.at = archive.Stamp(begun.Time)
		}
		if len(r.Nodes) > 0 {
			r.until = begun.Until
		}
		fmt.Fprintf(r.Stdout, "resuming the restore of %s; for a newer point in time, empty the directory\n", archive.Stamp(begun.Time))
	}
	r.Moment, err = flags.find(ctx, r.Archive)
	if err != nil || r.until.IsZero() || !r.Moment.Cut.Time.After(r.until) {
		return resumed, err
	}
	if want.Backup != "" {
		return nil, cli.UsageError(&cli.SettingError{Name: "until", Reason: "is before the time of that backup"})
	}
	flags.at, flags.cluster = archive.Stamp(r.until), r.Moment.Backup.Cluster
	r.Moment, err = flags.find(ctx, r.Archive)
	return resumed, err
}

// suggestIntact extends an error about a missing or corrupt object with the newest point in time that can still be
// restored. The choice is left to the operator, who may have another copy of the object.
func (r *restoreOptions) suggestIntact(ctx context.Context, damage error, include func(archive.ShardCut) bool) error {
	if !objstore.IsDamage(damage) {
		return damage
	}
	fmt.Fprintln(r.Stderr, "the archive is damaged; searching for the newest intact point in time")
	want, _ := r.moment.choice() // validated before the archive was read
	if !r.Moment.Cut.Time.IsZero() {
		want.Cluster, want.At = r.Moment.Backup.Cluster, r.Moment.Cut.Time
	}
	return withNewestIntact(ctx, r.Archive, damage, want, include)
}

// withNewestIntact appends a line to damage for each chosen cluster, with its newest intact point in time.
func withNewestIntact(ctx context.Context, a *archive.Archive, damage error, want archive.Choice, include func(archive.ShardCut) bool) error {
	clusters, err := a.Clusters(ctx)
	advice := []error{damage, err}
	for _, c := range clusters {
		if want.Cluster != "" && c.ID != want.Cluster {
			continue
		}
		m, found, err := c.NewestIntact(ctx, want.At, include)
		if found {
			option := "--at " + archive.Stamp(m.Cut.Time)
			if m.Cut.Time.Equal(m.Backup.Time) {
				option += " (or --backup " + m.Backup.ID + ")"
			}
			err = fmt.Errorf("the newest intact point in time is --cluster %s %s", c.ID, option)
		} else if err == nil {
			err = fmt.Errorf("cluster %s has no intact point in time", c.ID)
		}
		advice = append(advice, err)
	}
	return errors.Join(advice...)
}

func (r *restoreOptions) whole(ctx context.Context) error {
	resumed, err := r.selectMoment(ctx)
	if err != nil {
		return err
	}
	m := r.Moment
	bytes, err := recovery.RestoreBytes(ctx, r.Archive, m)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.Stdout, "cluster %s as it was at %s, from backup %s: %d shards, up to %s to read\n",
		m.Backup.Cluster, archive.Stamp(m.Cut.Time), m.Backup.ID, len(m.Cut.Shards), bytesText(bytes))
	later, err := r.findLater(ctx, resumed)
	if err != nil {
		return fmt.Errorf("cannot read the later changes (--exactly restores without them): %w", err)
	}
	if len(r.Nodes) > 0 && r.untilFlag == "" {
		fmt.Fprintf(r.Stdout, "every node must read the same: pass --until %s to all of them\n", archive.Stamp(r.Until()))
	}
	r.Drop, r.Set = api.AfterRestore()
	found, err := r.findErasures(ctx, later)
	if err != nil {
		return err
	}
	if len(found.Erasures) > 0 {
		fmt.Fprintf(r.Stdout, "erasures to apply again before any client is served: %d\n", len(found.Erasures))
	}
	if r.exactly {
		fmt.Fprintln(r.Stdout, "WARNING: --exactly does not apply the erasures of a successor: "+
			"if another cluster has replaced this one, repeat its erasures")
	}
	maps.Copy(r.Set, found.Records(m))
	if r.dryRun {
		return r.printPlan(ctx, later)
	}
	r.reportProgress()
	if err := recovery.Restore(ctx, r.RestoreOptions); err != nil {
		return err
	}
	if len(later.Sources) > 0 {
		printUndone(r.Stdout, later.Tables)
	}
	printOmissions(r.Stdout, later)
	next := "is a new cluster of one. Start it, then add nodes with empty data folders."
	if len(r.Nodes) > 0 {
		next = "has its shards. Start it: the cluster forms when all of its nodes are restored and running."
	}
	_, err = fmt.Fprintf(r.Stdout, `%s %s
Restrictions, opt-outs and revocations after %s are undone: reapply them before you admit clients.
Later merges, new NHS numbers and new subscriptions are lost like other writes. Redirected subscriptions have ended.
Tokens and sessions have ended. No webhook is called until: vertebra events webhook resume
No backups are taken until: vertebra backup schedule
`, r.NodeID, next, archive.Stamp(r.Until()))
	return err
}

// printPlan ends a dry run.
func (r *restoreOptions) printPlan(ctx context.Context, later *recovery.LaterChanges) error {
	if len(r.Nodes) > 0 {
		share, err := recovery.PlanShare(ctx, r.RestoreOptions)
		if err != nil {
			return err
		}
		r.printShare(share)
	}
	printOmissions(r.Stdout, later)
	_, err := fmt.Fprintln(r.Stdout, "Nothing was written.")
	return err
}

// reportProgress makes the restore print how many shards it has loaded, every few seconds.
func (r *restoreOptions) reportProgress() {
	var mu sync.Mutex
	done, total, printedAt := 0, len(r.Moment.Cut.Shards), time.Now()
	r.OnPlanned = func(share recovery.Share) {
		done, total = 1, share.Shards // the plan comes from the control group
		r.printShare(share)
	}
	r.OnShardLoaded = func(base.ShardID) {
		mu.Lock()
		defer mu.Unlock()
		done++
		if time.Since(printedAt) > adminapi.ProbeTimeout {
			printedAt = time.Now()
			fmt.Fprintf(r.Stderr, "%d of %d shards are restored\n", done, total)
		}
	}
}

// findLater finds and prints the sources of later protections, and sets Later if there are any. A resumed restore
// reapplies protections only if its first attempt did.
func (r *restoreOptions) findLater(ctx context.Context, resumed *datadir.RestoreSource) (*recovery.LaterChanges, error) {
	if r.exactly {
		return &recovery.LaterChanges{}, nil
	}
	later, err := recovery.FindLater(ctx, r.Archive, r.Moment, r.moment.at+r.moment.backup == "", r.successors, r.until)
	if err != nil {
		return nil, err
	}
	if resumed != nil && !resumed.Later && len(r.successors) == 0 {
		later.Sources, later.Recorded = nil, nil
	}
	if len(later.Sources) > 0 || len(later.Recorded) > 0 || resumed != nil && resumed.Later {
		r.Later = later
		now := time.Now()
		if len(r.Nodes) > 0 { // every replica must get the same records
			now = r.Until()
		}
		later.Tables = api.Comparisons(now, r.Moment.Cut.Version)
	}
	for _, source := range later.Sources {
		m := source.Moment
		bytes, err := recovery.RestoreBytes(ctx, r.Archive, m)
		size := "up to " + bytesText(bytes) + " more to read"
		if objstore.IsDamage(err) {
			size = "only in part, because of " + err.Error()
		} else if err != nil {
			return nil, err
		}
		fmt.Fprintf(r.Stdout, "reapplying the restrictions, opt-outs and revocations of cluster %s up to %s: %s\n",
			m.Backup.Cluster, archive.Stamp(m.Cut.Time), size)
	}
	for _, cluster := range slices.Sorted(maps.Keys(later.Recorded)) {
		fmt.Fprintf(r.Stdout, "reapplying the restrictions, opt-outs and revocations that cluster %s recorded later: %d\n",
			cluster, len(later.Recorded[cluster]))
	}
	return later, nil
}

func printOmissions(out io.Writer, later *recovery.LaterChanges) {
	for _, omission := range slices.Concat(later.Omissions, later.LostRecords) {
		fmt.Fprintln(out, "WARNING: restrictions, opt-outs and revocations are not reapplied from", omission)
	}
}

// printUndone prints how many records of each kind changed after the restored point in time. It identifies no patient.
func printUndone(out io.Writer, compared []recovery.TableComparison) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "RECORDS OF\tCHANGES UNDONE\tREAPPLIED")
	for i, kind := range api.RestoredKinds() {
		again := "-"
		if kind.Reapplied != "" {
			again = fmt.Sprintf("%s: %d", kind.Reapplied, compared[i].Reapplied)
		}
		if compared[i].Changed > 0 || compared[i].Reapplied > 0 {
			fmt.Fprintf(table, "%s\t%d\t%s\n", cmp.Or(kind.Description, kind.Internal), compared[i].Changed, again)
		}
	}
	_ = table.Flush() // the caller's next write reports the error
}

func (r *restoreOptions) oneShard(ctx context.Context) (err error) {
	if r.Moment, err = r.moment.find(ctx, r.Archive); err != nil {
		return err
	}
	m := r.Moment
	fmt.Fprintf(r.Stdout, "shard %d as it was at %s, from backup %s\n", r.shard, archive.Stamp(m.Cut.Time), m.Backup.ID)
	found, err := r.findErasures(ctx, &recovery.LaterChanges{})
	if err != nil {
		return err
	}
	protections, err := r.findShardProtections(ctx)
	if err != nil {
		return fmt.Errorf("cannot read the later protections (--exactly restores without them): %w", err)
	}
	err = recovery.RestoreShard(ctx, recovery.ShardRestoreOptions{
		Archive: r.Archive, Moment: m, Shard: base.ShardID(r.shard), Dir: r.Dir, Keys: r.Keys,
		DryRun: r.dryRun, DiscardNewer: r.exactly,
	})
	if err == nil && !r.dryRun {
		only := []base.ShardID{base.ShardID(r.shard)}
		err = applyProtections(ctx, r.Stdout, r.Dir, r.Keys, only, protections, m.Cut.Version)
	}
	if err == nil && !r.dryRun {
		err = applyErasures(ctx, r.Stdout, recovery.ErasureOptions{
			Dir: r.Dir, Keys: r.Keys, Shards: []base.ShardID{base.ShardID(r.shard)},
			Found: backup.RecoveredErasures{Since: m.Cut.Time, Erasures: found.Erasures, Unchecked: found.Unchecked},
		})
	}
	if err != nil {
		return err
	}
	done := "This node is the shard's only voter now. Start it: the cluster gives the shard further voters. Restore it on no other node.\n" +
		"The shard's later writes are lost, including the messages that other shards delivered to its mailboxes."
	if r.dryRun {
		done = "Nothing was written."
	}
	_, err = fmt.Fprintln(r.Stdout, done)
	return err
}
