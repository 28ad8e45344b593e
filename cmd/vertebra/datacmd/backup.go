package datacmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/consensus/pacing"
)

// BackupCommand returns the backup command.
func BackupCommand(p *cli.Program) *cobra.Command {
	cmd := cli.Group("backup", "Take, verify, prune and restore backups",
		createBackupCommand(p), backupStatusCommand(p), cancelBackupCommand(p), scheduleCommand(p), listBackupsCommand(p),
		verifyBackupsCommand(p), deleteBackupCommand(p), pruneBackupsCommand(p), restoreCommand(p), personAsOfCommand(p))
	cmd.Long = `Take, verify, prune and restore backups. The cluster keeps serving during a backup.

ARCHIVE is a directory that is mounted at the same path on every node, or
s3://BUCKET/PREFIX, with ?endpoint=https://HOST:PORT for a server other than Amazon's.

create, status, cancel and schedule contact the cluster. The other commands access
the archive directly, and work without a cluster.`
	return cmd
}

const (
	rateUsage = "maximum bytes per second at which a node uploads snapshots, such as 20MiB, or off"
	// backupPoll is the initial interval at which `backup create` polls, and backupSilence is how long it waits without
	// news of its job.
	backupPoll    = 250 * time.Millisecond
	backupSilence = 2 * time.Minute
)

// target parses the archive argument and the --rate flag.
func target(location, rate string) (string, int64, error) {
	location, err := objstore.Normalize(location)
	if err != nil {
		return "", 0, cli.UsageError(err)
	}
	if rate == "" || rate == "off" {
		return location, 0, nil
	}
	bytes, err := humanize.ParseBytes(strings.TrimSuffix(strings.TrimSpace(rate), "/s"))
	if err != nil || bytes == 0 || bytes > 1<<50 {
		return "", 0, cli.UsageError(&cli.SettingError{Name: "rate", Reason: "must be bytes per second, such as 20MiB"})
	}
	return location, int64(bytes), nil
}

func createBackupCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	var job backup.Job
	var rate string
	var detach bool
	cmd := cli.Command("create ARCHIVE", "Take a consistent backup of all shards, and wait for it to finish", cobra.ExactArgs(1), func(ctx context.Context, args []string) (err error) {
		if job.Archive, job.Rate, err = target(args[0], rate); err != nil {
			return err
		}
		if err := o.Call(ctx, http.MethodPost, "backup/create", job, &job); err != nil {
			return err
		}
		if detach {
			_, err := fmt.Fprintf(o.Stdout, "backup %s is being taken\n", job.ID)
			return err
		}
		// The polled node may not have applied the job yet, so only an outcome ends the wait.
		heard, line, printedAt := time.Now(), "", time.Now()
		for poll := backupPoll; ; poll = min(poll+backupPoll/5, 4*backupPoll) { // each poll is audited
			var r backup.Report
			err := o.Call(ctx, http.MethodGet, "backup", nil, &r)
			switch {
			case r.Last != nil && r.Last.ID == job.ID:
				_, err := fmt.Fprintf(o.Stdout, "backup %s\n", describeOutcome(*r.Last))
				return err
			case r.Failed != nil && r.Failed.ID == job.ID:
				return fmt.Errorf("backup %s has failed: %s", job.ID, r.Failed.Error)
			case r.Job != nil && r.Job.ID == job.ID:
				heard = time.Now()
				if describeJob(r) != line && time.Since(printedAt) > adminapi.ProbeTimeout {
					line, printedAt = describeJob(r), heard
					fmt.Fprintln(o.Stderr, line)
				}
			case time.Since(heard) > backupSilence:
				return errors.Join(fmt.Errorf("the outcome of backup %s is unknown: see vertebra backup status and vertebra backup list", job.ID), err)
			}
			if !pacing.Sleep(ctx, poll) {
				return fmt.Errorf("backup %s continues: vertebra backup status shows it, and vertebra backup cancel ends it", job.ID)
			}
		}
	})
	cmd.Flags().BoolVar(&job.Full, "full", false, "copy every shard in full, even if its log since the last backup would suffice")
	cmd.Flags().StringVar(&rate, "rate", "", rateUsage)
	cmd.Flags().BoolVar(&detach, "detach", false, "do not wait for the backup")
	o.Flags(cmd.Flags())
	return cmd
}

func bytesText(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

func describeOutcome(o backup.Outcome) string {
	return fmt.Sprintf("%s of %s in %s: %s, %s, of which %s are new", o.ID, archive.Stamp(o.Time), o.Archive, o.Kind, bytesText(o.Bytes), bytesText(o.Added))
}

// describeJob describes the progress of a report's job.
func describeJob(r backup.Report) string {
	text := fmt.Sprintf("backup %s is being taken to %s", r.Job.ID, r.Job.Archive)
	if r.Progress == nil {
		return text + ": the leader of the control group does not answer"
	}
	if j := r.Progress.Job; j != nil && j.Shards > 0 {
		text += fmt.Sprintf(": %d of %d shards, %s copied", j.Whole, j.Shards, bytesText(int64(j.Bytes)))
	}
	if r.Progress.Problem != "" {
		text += "; held up: " + r.Progress.Problem
	}
	return text
}

func printJSON(out io.Writer, value any) error {
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}

func backupStatusCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	var asJSON bool
	cmd := cli.Command("status", "Show the last backup, the backup in progress, and the schedule", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var r backup.Report
		if err := o.Call(ctx, http.MethodGet, "backup", nil, &r); err != nil {
			return err
		}
		if asJSON {
			return printJSON(o.Stdout, r)
		}
		lines := []string{"no backup has been taken"}
		if r.Last != nil {
			lines[0] = "last backup " + describeOutcome(*r.Last)
		}
		if r.Failed != nil {
			lines = append(lines, fmt.Sprintf("backup %s has failed: %s", r.Failed.ID, r.Failed.Error))
		}
		if r.Job != nil {
			lines = append(lines, describeJob(r))
		}
		if r.Schedule == nil {
			lines = append(lines, "there is no schedule, and the log is not shipped")
		} else {
			lines = append(lines, describeSchedule(*r.Schedule))
		}
		if r.Progress != nil && !r.Progress.Restorable.IsZero() {
			lines = append(lines, "restorable up to "+archive.Stamp(r.Progress.Restorable))
		}
		if v := r.Verified; v != nil && v.Error == "" {
			lines = append(lines, fmt.Sprintf("verified at %s, with a trial restore of shard %d", archive.Stamp(v.Time), v.Shard))
		}
		risks := r.Risks()
		for _, risk := range risks {
			lines = append(lines, "RISK "+risk)
		}
		if r.Progress != nil && r.Job == nil && r.Progress.Problem != "" && !slices.Contains(risks, r.Progress.Problem) {
			lines = append(lines, "held up: "+r.Progress.Problem)
		}
		_, err := fmt.Fprintln(o.Stdout, strings.Join(lines, "\n"))
		return err
	})
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	o.Flags(cmd.Flags())
	return cmd
}

func cancelBackupCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	cmd := cli.Command("cancel", "Cancel the backup in progress", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var job backup.Job
		if err := o.Call(ctx, http.MethodPost, "backup/cancel", struct{}{}, &job); err != nil {
			return err
		}
		_, err := fmt.Fprintf(o.Stdout, "backup %s is cancelled\n", job.ID)
		return err
	})
	o.Flags(cmd.Flags())
	return cmd
}

// Day is the unit of retention periods.
const Day = 24 * time.Hour

// longDuration is a duration flag that also accepts days.
type longDuration time.Duration

// Set implements pflag.Value.
func (d *longDuration) Set(text string) error {
	text = strings.ToLower(strings.ReplaceAll(text, " ", ""))
	parsed, err := time.ParseDuration(text)
	if count, inDays := strings.CutSuffix(text, "d"); inDays {
		var days uint64
		days, err = strconv.ParseUint(count, 10, 16)
		parsed = time.Duration(days) * Day
	}
	if err != nil || parsed <= 0 {
		return errors.New("want a time such as 30m, 6h or 14d")
	}
	*d = longDuration(parsed)
	return nil
}

// String implements pflag.Value.
func (d longDuration) String() string {
	if whole := time.Duration(d); whole%Day == 0 {
		return fmt.Sprintf("%dd", whole/Day)
	}
	return strings.Replace(strings.Replace(time.Duration(d).String(), "m0s", "m", 1), "h0m", "h", 1)
}

// Type implements pflag.Value.
func (longDuration) Type() string { return "duration" }

func describeSchedule(s backup.Schedule) string {
	text := fmt.Sprintf("the log is shipped to %s, with a backup every %v; any moment of the last %v is kept",
		s.Archive, longDuration(s.Every), longDuration(s.Keep))
	if s.VerifyEvery > 0 {
		text += fmt.Sprintf("\nthe newest backup is verified every %v", longDuration(s.VerifyEvery))
	} else if s.VerifyEvery < 0 {
		text += "\nperiodic verification is off"
	}
	if s.AppendOnly {
		text += "\nthe nodes never delete: run vertebra backup prune regularly on another machine"
	}
	return text
}

// scheduleFlags holds the flags of `backup schedule`.
type scheduleFlags struct {
	every, keep          longDuration
	rate, verifyEvery    string
	appendOnly, off, yes bool
}

func (f *scheduleFlags) register(flags *pflag.FlagSet) {
	f.every, f.keep = longDuration(Day), longDuration(14*Day)
	flags.Var(&f.every, "every", "time between backups")
	flags.Var(&f.keep, "keep", "how far back a restore must be possible; older backups of this cluster are deleted")
	flags.StringVar(&f.rate, "rate", "", rateUsage)
	flags.StringVar(&f.verifyEvery, "verify-every", "1d", "time between full reads with a trial restore of one shard, or off")
	flags.BoolVar(&f.appendOnly, "append-only", false, "never delete from the archive; run vertebra backup prune elsewhere")
	flags.BoolVar(&f.off, "off", false, "end the schedule")
	flags.BoolVar(&f.yes, "yes", false, "confirm a --keep that deletes more than three backups")
}

// apply returns the current schedule, which may be nil, with the settings that were given explicitly.
func (f *scheduleFlags) apply(flags *pflag.FlagSet, location string, current *backup.Schedule) (backup.Schedule, error) {
	s := *cmp.Or(current, &backup.Schedule{})
	location, rate, err := target(location, f.rate)
	if err != nil {
		return s, err
	}
	s.Archive = location
	if current == nil || flags.Changed("every") {
		s.Every = time.Duration(f.every)
	}
	if current == nil || flags.Changed("keep") {
		s.Keep = time.Duration(f.keep)
	}
	if f.rate != "" {
		s.Rate = rate
	}
	if flags.Changed("append-only") {
		s.AppendOnly = f.appendOnly
	}
	if f.verifyEvery == "off" {
		s.VerifyEvery = -1
	} else if flags.Changed("verify-every") && (*longDuration)(&s.VerifyEvery).Set(f.verifyEvery) != nil {
		return s, cli.UsageError(&cli.SettingError{Name: "verify-every", Reason: "must be a time such as 6h or 7d, or off"})
	}
	return s, nil
}

// maxUnconfirmedDeletions is the number of backups that a change of the schedule may delete without --yes.
const maxUnconfirmedDeletions = 3

// confirmDeletions reports how many backups a new schedule deletes, and requires --yes if they are many or unknown.
func (f *scheduleFlags) confirmDeletions(ctx context.Context, o *adminapi.Operator, old *backup.Schedule, s backup.Schedule) error {
	same := old != nil && old.Archive == s.Archive
	if s.AppendOnly || same && !old.AppendOnly && s.Keep >= old.Keep {
		return nil
	}
	var expired adminapi.ExpiredBackups
	switch err := o.Call(ctx, http.MethodPost, "backup/expired", s, &expired); {
	case err != nil && same && !f.yes: // the node itself rejects a new archive that it cannot list
		return cli.UsageError(fmt.Errorf("cannot count the backups that --keep %v deletes (%v): add --yes to continue",
			longDuration(s.Keep), err))
	case expired.Count > maxUnconfirmedDeletions && !f.yes:
		return cli.UsageError(fmt.Errorf("--keep %v would delete %d backups (m is minutes, d is days): add --yes to confirm",
			longDuration(s.Keep), expired.Count))
	case expired.Count > 0:
		fmt.Fprintf(o.Stderr, "--keep %v deletes %d of the backups\n", longDuration(s.Keep), expired.Count)
	}
	return nil
}

func scheduleCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	var f scheduleFlags
	var cmd *cobra.Command
	const short = "Ship the log continuously, take and verify backups, and delete old ones"
	cmd = cli.Command("schedule ARCHIVE", short, cobra.MaximumNArgs(1), func(ctx context.Context, args []string) error {
		if f.off == (len(args) == 1) {
			return cli.UsageError(errors.New("name an archive, or end the schedule with --off; vertebra backup status shows it"))
		}
		var schedule *backup.Schedule
		text := "there is no schedule, and the log is not shipped; the archive stays as it is"
		if !f.off {
			var current backup.Report
			unreachable := o.Call(ctx, http.MethodGet, "backup?current", nil, &current)
			s, err := f.apply(cmd.Flags(), args[0], current.Schedule)
			if err = cmp.Or(err, unreachable); err != nil {
				return err
			}
			if err := f.confirmDeletions(ctx, o, current.Schedule, s); err != nil {
				return err
			}
			schedule, text = &s, describeSchedule(s)
		}
		if err := o.Call(ctx, http.MethodPost, "backup/schedule", schedule, new(any)); err != nil {
			return err
		}
		_, err := fmt.Fprintln(o.Stdout, text)
		return err
	})
	cmd.Long = short + ".\n\nSettings that you leave out keep their current values. The defaults apply to a new schedule."
	f.register(cmd.Flags())
	o.Flags(cmd.Flags())
	return cmd
}
