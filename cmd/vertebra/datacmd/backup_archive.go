package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage/sealed"
)

// archiveCommand returns a command that opens the archive named by its first argument. A missing or corrupt object
// makes it exit with ExitFindings.
func archiveCommand(use, short string, args cobra.PositionalArgs, run func(ctx context.Context, a *archive.Archive, keys *sealed.Keyring, args []string) error) *cobra.Command {
	var source cli.KeySource
	name := "backup " + strings.Fields(use)[0]
	var cmd *cobra.Command
	cmd = cli.Command(use, short, args, func(ctx context.Context, args []string) error {
		keys, err := source.Open(ctx)
		if err != nil {
			return cli.UsageError(err)
		}
		a, err := archive.Open(args[0], keys)
		if err != nil {
			return cli.UsageError(err)
		}
		err = run(ctx, a.WithRetryLog(retryPrinter(cmd.ErrOrStderr())), keys, args)
		if warning := a.VersioningWarning(); warning != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
		}
		switch {
		case err == nil, errors.As(err, new(*cli.StatusError)):
			return err
		case objstore.IsDamage(err):
			return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%s: %w", name, err)}
		case errors.Is(err, objstore.ErrKey):
			return fmt.Errorf("%s: %w; --%s or --%s names the keys of the cluster", name, err, cli.KeyFileFlag, cli.KeyCommandFlag)
		default:
			return fmt.Errorf("%s: %w", name, err)
		}
	})
	source.Flags(cmd.Flags())
	return cmd
}

// retryPrinter returns a function that prints retried errors, at most one every few seconds.
func retryPrinter(out io.Writer) func(error) {
	var mu sync.Mutex
	var last time.Time
	return func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last) > adminapi.ProbeTimeout {
			last = time.Now()
			fmt.Fprintf(out, "%v; retrying\n", err)
		}
	}
}

// backupsIn reads all backups in an archive, or the one whose ID is the second argument. It fails if there is none.
func backupsIn(ctx context.Context, a *archive.Archive, args []string) ([]archive.Backup, []archive.Unreadable, error) {
	backups, unreadable, err := a.Backups(ctx)
	if err == nil && len(backups)+len(unreadable) == 0 {
		err = fmt.Errorf("there is no backup in %s", args[0])
	}
	if err != nil || len(args) < 2 {
		return backups, unreadable, err
	}
	id := strings.TrimSpace(args[1])
	backups = slices.DeleteFunc(backups, func(b archive.Backup) bool { return !strings.EqualFold(b.ID, id) })
	unreadable = slices.DeleteFunc(unreadable, func(b archive.Unreadable) bool { return !strings.EqualFold(b.ID, id) })
	if len(backups)+len(unreadable) == 0 {
		err = fmt.Errorf("there is no backup %q in %s: vertebra backup list shows the ids", id, args[0])
	}
	return backups, unreadable, err
}

// listedBackup is a line of backup list.
type listedBackup struct {
	ID      string    `json:"id"`
	Cluster string    `json:"cluster"`
	Time    time.Time `json:"time"`
	// Until is the time of the newest cut in the backup's journal.
	Until time.Time `json:"until"`
	Kind  string    `json:"kind"`
	Bytes int64     `json:"bytes"`
	Added int64     `json:"added"`
	Key   uint32    `json:"key,omitempty"`
}

func listBackupsCommand(p *cli.Program) *cobra.Command {
	var asJSON bool
	cmd := archiveCommand("list ARCHIVE", "List the backups in an archive, and the times that can be restored", cobra.ExactArgs(1), func(ctx context.Context, a *archive.Archive, _ *sealed.Keyring, args []string) error {
		backups, unreadable, err := backupsIn(ctx, a, args)
		if err != nil {
			return err
		}
		var errs []error
		for _, bad := range unreadable {
			errs = append(errs, bad.Err)
		}
		lines := []listedBackup{}
		for _, b := range backups {
			newest, _, err := a.Cluster(b.Cluster).Around(ctx, b, time.Time{})
			if err != nil {
				errs, newest = append(errs, err), b.Cut
			}
			lines = append(lines, listedBackup{b.ID, b.Cluster, b.Time, newest.Time, b.Kind(), b.Bytes, b.Added, b.Key})
		}
		if asJSON {
			return errors.Join(append(errs, printJSON(p.Stdout, lines))...)
		}
		table := tabwriter.NewWriter(p.Stdout, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "BACKUP\tCLUSTER\tMOMENT\tLOG UNTIL\tKIND\tSIZE\tNEW\tKEYS")
		for _, b := range lines {
			until, keys := "-", "none"
			if b.Until.After(b.Time) {
				until = archive.Stamp(b.Until)
			}
			if b.Key != 0 {
				keys = fmt.Sprintf("from %d", b.Key)
			}
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", b.ID, b.Cluster, archive.Stamp(b.Time), until, b.Kind, bytesText(b.Bytes), bytesText(b.Added), keys)
		}
		return errors.Join(append(errs, table.Flush())...)
	})
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func verifyBackupsCommand(p *cli.Program) *cobra.Command {
	return archiveCommand("verify ARCHIVE [BACKUP]", "Read backups in full, and report missing or damaged objects", cobra.RangeArgs(1, 2), func(ctx context.Context, a *archive.Archive, _ *sealed.Keyring, args []string) error {
		backups, unreadable, err := backupsIn(ctx, a, args)
		if err != nil {
			return err
		}
		unsound := 0
		report := func(id string, findings ...error) {
			unsound++
			for _, finding := range findings {
				fmt.Fprintf(p.Stdout, "%s  %v\n", id, finding)
			}
		}
		verifier := archive.Verifier{Archive: a}
		for _, b := range backups {
			switch newest, findings, err := verifier.Verify(ctx, b); {
			case err != nil:
				return err
			case len(findings) > 0:
				report(b.ID, findings...)
			default:
				fmt.Fprintf(p.Stdout, "%s  is whole, from %s to %s\n", b.ID, archive.Stamp(b.Time), archive.Stamp(newest.Time))
			}
		}
		for _, bad := range unreadable {
			if !objstore.IsDamage(bad.Err) {
				return bad.Err
			}
			report(bad.ID, bad.Err)
		}
		if unsound > 0 {
			damage := fmt.Errorf("backup verify: %d of %d backups are not whole: take one with --full", unsound, len(backups)+len(unreadable))
			return &cli.StatusError{Status: cli.ExitFindings, Err: withNewestIntact(ctx, a, damage, archive.Choice{}, nil)}
		}
		return nil
	})
}

func deleteBackupCommand(p *cli.Program) *cobra.Command {
	var force bool
	cmd := archiveCommand("delete ARCHIVE BACKUP", "Delete a backup, the log that follows it, and the objects that no other backup needs", cobra.ExactArgs(2), func(ctx context.Context, a *archive.Archive, _ *sealed.Keyring, args []string) error {
		backups, unreadable, err := backupsIn(ctx, a, args)
		if err != nil {
			return err
		}
		for _, b := range backups {
			unreadable = append(unreadable, archive.Unreadable{Cluster: b.Cluster, ID: b.ID})
		}
		doomed := unreadable[0]
		if doomed.Err != nil && !objstore.IsDamage(doomed.Err) && !force { // it may be intact
			return fmt.Errorf("%w (--force deletes it unread)", doomed.Err)
		}
		of := a.Cluster(doomed.Cluster)
		all, _, err := of.Backups(ctx)
		if err != nil {
			return err
		}
		if len(all) > 0 && all[len(all)-1].ID == doomed.ID && !force {
			return fmt.Errorf("%s is the newest backup of its cluster: --force deletes it anyway", doomed.ID)
		}
		if err := of.Delete(ctx, doomed.ID); err != nil {
			return err
		}
		pruned, err := of.Prune(ctx, archive.Retention{Pause: surveyPause})
		if errors.Is(err, archive.ErrNotPruned) {
			_, err = fmt.Fprintf(p.Stdout, "%s is deleted; %v\n", doomed.ID, err)
			return err
		}
		if err != nil {
			return fmt.Errorf("%s is deleted, but some of its objects remain until the archive is pruned: %w", doomed.ID, err)
		}
		_, err = io.WriteString(p.Stdout, doomed.ID+" is deleted, and "+bytesText(pruned.Bytes)+" are free\n")
		return err
	})
	cmd.Flags().BoolVar(&force, "force", false, "delete it even if it is the cluster's newest backup or cannot be read")
	return cmd
}

// surveyPause is the time between the two listings that must agree before anything is deleted.
const surveyPause = time.Second

func pruneBackupsCommand(p *cli.Program) *cobra.Command {
	var keep longDuration
	var only string
	var dryRun bool
	run := func(ctx context.Context, a *archive.Archive, _ *sealed.Keyring, args []string) error {
		clusters, err := a.Clusters(ctx)
		clusters = slices.DeleteFunc(clusters, func(c archive.Cluster) bool { return only != "" && !strings.EqualFold(c.ID, only) })
		switch {
		case err != nil:
			return err
		case len(clusters) == 0:
			return fmt.Errorf("there is no backup of %s in %s", cmp.Or(only, "any cluster"), args[0])
		case len(clusters) > 1:
			return cli.UsageError(fmt.Errorf("%w: choose one with --cluster; vertebra backup list shows them", archive.ErrSeveral))
		}
		since := time.Now().Add(-time.Duration(keep))
		if dryRun {
			survey, err := clusters[0].Survey(ctx, since)
			if err != nil {
				return err
			}
			for _, id := range survey.Expired {
				fmt.Fprintln(p.Stdout, id, "would be deleted")
			}
			_, err = fmt.Fprintf(p.Stdout, "expired backups: %d; nothing was deleted\n", len(survey.Expired))
			return err
		}
		pruned, err := clusters[0].Prune(ctx, archive.Retention{Since: since, Pause: surveyPause})
		for _, id := range pruned.Backups {
			fmt.Fprintln(p.Stdout, id, "is deleted")
		}
		fmt.Fprintf(p.Stdout, "deleted backups: %d; freed %s\n", len(pruned.Backups), bytesText(pruned.Bytes))
		return err
	}
	cmd := archiveCommand("prune ARCHIVE --keep DURATION", "Delete expired backups and unused objects", cobra.ExactArgs(1), run)
	cmd.Long = `Delete expired backups and unused objects.

Use this with an append-only schedule, on a machine whose credentials allow deletion.
It is safe while the cluster is writing. A backup is deleted only after a newer one
has been read in full, so the newest backup always remains.`
	cmd.Flags().Var(&keep, "keep", "how far back a restore must stay possible, such as 14d")
	cmd.Flags().Lookup("keep").DefValue = "0" // hides the default in the help
	cmd.Flags().StringVar(&only, "cluster", "", "ID of the cluster, if the archive has several")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "list the expired backups, and delete nothing")
	_ = cmd.MarkFlagRequired("keep") // fails only if the flag does not exist
	return cmd
}
