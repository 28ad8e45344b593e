package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"vertebra/api/framework/service"
	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
)

func backupCommand(p *program) *cobra.Command {
	cmd := group("backup", "Take backups while the cluster serves, look after them, and restore one",
		createBackupCommand(p), backupStatusCommand(p), cancelBackupCommand(p), scheduleCommand(p),
		listBackupsCommand(p), verifyBackupsCommand(p), deleteBackupCommand(p), restoreCommand(p), personAsOfCommand(p))
	cmd.Long = `Take backups while the cluster serves, look after them, and restore one.

ARCHIVE is a folder that every node reaches under the same name, or
s3://BUCKET/PREFIX, with ?endpoint=https://HOST:PORT for a server other than Amazon's.

create, status, cancel and schedule ask the cluster. The others read the archive
themselves, and need no cluster.`
	return cmd
}

// backupCalls are the calls of the admin port about backups. A backup copies all that is held of everybody, so they go the
// way of the calls that the access log has.
//
//	GET  /admin/v1/backup            a backup.Report
//	POST /admin/v1/backup/create     {"archive", "full", "rate"}
//	POST /admin/v1/backup/cancel     {}
//	POST /admin/v1/backup/schedule   {"archive", "every", "keep", "rate"}, or null to end it
func backupCalls(backups *backup.Service) []service.OperatorCall {
	call := func(pattern string, do func(context.Context, io.Reader) (any, error)) service.OperatorCall {
		return service.OperatorCall{Pattern: pattern, Most: maxClusterBytes, Answer: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
			answer, err := do(ctx, body)
			if refused, ok := errors.AsType[*cluster.RefusedError](err); ok {
				return nil, &service.BadOperationError{Reason: refused.Reason}
			}
			return answer, err
		}}
	}
	return []service.OperatorCall{
		call("GET /admin/v1/backup", func(ctx context.Context, _ io.Reader) (any, error) { return backups.Report(ctx) }),
		call("POST /admin/v1/backup/create", func(ctx context.Context, body io.Reader) (_ any, err error) {
			var job backup.Job
			if err := service.DecodeOperation(body, &job); err != nil {
				return nil, err
			}
			if job, err = backups.Create(ctx, job); err == nil {
				service.LineOf(ctx).Concerns(job.Archive)
			}
			return job, err
		}),
		call("POST /admin/v1/backup/cancel", func(ctx context.Context, _ io.Reader) (any, error) {
			id, err := backups.Cancel(ctx)
			return backup.Job{ID: id}, err
		}),
		call("POST /admin/v1/backup/schedule", func(ctx context.Context, body io.Reader) (_ any, err error) {
			var schedule *backup.Schedule
			if err := service.DecodeOperation(body, &schedule); err != nil {
				return nil, err
			}
			if err = backups.SetSchedule(ctx, schedule); err == nil && schedule != nil {
				service.LineOf(ctx).Concerns(schedule.Archive)
			}
			return schedule, err
		}),
	}
}

const (
	rateUsage = "most that a node writes of bases in a second, such as 20MiB (default: the pace of copies between nodes)"
	// backupPoll is how often a command asks at first how its backup stands, and backupSilence how long it goes on without an answer.
	backupPoll    = 250 * time.Millisecond
	backupSilence = 2 * time.Minute
)

// target reads the archive and the rate of a command that has the cluster write.
func target(location, rate string) (string, int64, error) {
	location, err := archive.Normalize(location)
	if err != nil {
		return "", 0, misuse(err)
	}
	if rate == "" {
		return location, 0, nil
	}
	bytes, err := humanize.ParseBytes(strings.TrimSuffix(strings.TrimSpace(rate), "/s"))
	if err != nil || bytes == 0 || bytes > 1<<50 {
		return "", 0, misuse(&settingError{"rate", "is bytes in a second, such as 20MiB"})
	}
	return location, int64(bytes), nil
}

func createBackupCommand(p *program) *cobra.Command {
	o := &operator{program: p}
	var job backup.Job
	var rate string
	var detach bool
	cmd := command("create ARCHIVE", "Take a backup of one moment of all shards, and wait until it is whole", cobra.ExactArgs(1), func(ctx context.Context, args []string) (err error) {
		if job.Archive, job.Rate, err = target(args[0], rate); err != nil {
			return err
		}
		if err := o.call(ctx, http.MethodPost, "backup/create", job, &job); err != nil {
			return err
		}
		if detach {
			_, err := fmt.Fprintf(o.stdout, "backup %s is being taken\n", job.ID)
			return err
		}
		// A node may hear of the job a moment after another has answered, so only an outcome ends the wait.
		heard, said, told := time.Now(), "", time.Now()
		for poll := backupPoll; ; poll = min(poll+backupPoll/5, 4*backupPoll) { // each call is a line of the access log
			var r backup.Report
			err := o.call(ctx, http.MethodGet, "backup", nil, &r)
			switch {
			case r.Last != nil && r.Last.ID == job.ID:
				_, err := fmt.Fprintf(o.stdout, "backup %s\n", describeOutcome(*r.Last))
				return err
			case r.Failed != nil && r.Failed.ID == job.ID:
				return fmt.Errorf("backup %s has failed: %s", job.ID, r.Failed.Error)
			case r.Job != nil && r.Job.ID == job.ID:
				if heard = time.Now(); describeJob(r) != said && time.Since(told) > answerPatience {
					said, told = describeJob(r), heard
					fmt.Fprintln(o.stderr, said)
				}
			case time.Since(heard) > backupSilence:
				return errors.Join(fmt.Errorf("it is not known what became of backup %s: see vertebra backup status, and vertebra backup list", job.ID), err)
			}
			select {
			case <-time.After(poll):
			case <-ctx.Done():
				return fmt.Errorf("backup %s goes on: vertebra backup status shows it, and vertebra backup cancel ends it", job.ID)
			}
		}
	})
	cmd.Flags().BoolVar(&job.Full, "full", false, "copy the state of every shard, also where the log since the last backup would do")
	cmd.Flags().StringVar(&rate, "rate", "", rateUsage)
	cmd.Flags().BoolVar(&detach, "detach", false, "do not wait for the backup")
	o.flags(cmd.Flags())
	return cmd
}

func bytesText(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

func describeOutcome(o backup.Outcome) string {
	return fmt.Sprintf("%s of %s in %s: %s, %s, of which %s are new", o.ID, archive.Stamp(o.Time), o.Archive, o.Kind, bytesText(o.Bytes), bytesText(o.Added))
}

// describeJob says how far the job of a report is.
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

func backupStatusCommand(p *program) *cobra.Command {
	o := &operator{program: p}
	var asJSON bool
	cmd := command("status", "Say what the last good backup is, how far one under way is, and what the schedule is", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var r backup.Report
		if err := o.call(ctx, http.MethodGet, "backup", nil, &r); err != nil {
			return err
		}
		if asJSON {
			return printJSON(o.stdout, r)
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
		if r.Progress != nil && r.Job == nil && r.Progress.Problem != "" {
			lines = append(lines, "held up: "+r.Progress.Problem)
		}
		_, err := fmt.Fprintln(o.stdout, strings.Join(lines, "\n"))
		return err
	})
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	o.flags(cmd.Flags())
	return cmd
}

func cancelBackupCommand(p *program) *cobra.Command {
	o := &operator{program: p}
	cmd := command("cancel", "Give up the backup that is being taken", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var job backup.Job
		if err := o.call(ctx, http.MethodPost, "backup/cancel", struct{}{}, &job); err != nil {
			return err
		}
		_, err := fmt.Fprintf(o.stdout, "backup %s is cancelled\n", job.ID)
		return err
	})
	o.flags(cmd.Flags())
	return cmd
}

const day = 24 * time.Hour

// longDuration is a flag of a duration that may be in days.
type longDuration time.Duration

// Set implements pflag.Value.
func (d *longDuration) Set(text string) error {
	text = strings.ToLower(strings.ReplaceAll(text, " ", ""))
	parsed, err := time.ParseDuration(text)
	if count, inDays := strings.CutSuffix(text, "d"); inDays {
		var days uint64
		days, err = strconv.ParseUint(count, 10, 16)
		parsed = time.Duration(days) * day
	}
	if err != nil || parsed <= 0 {
		return errors.New("want a time such as 30m, 6h or 14d")
	}
	*d = longDuration(parsed)
	return nil
}

// String implements pflag.Value.
func (d longDuration) String() string {
	if whole := time.Duration(d); whole%day == 0 {
		return fmt.Sprintf("%dd", whole/day)
	}
	return strings.Replace(strings.Replace(time.Duration(d).String(), "m0s", "m", 1), "h0m", "h", 1)
}

// Type implements pflag.Value.
func (longDuration) Type() string { return "duration" }

func describeSchedule(s backup.Schedule) string {
	return fmt.Sprintf("the log is shipped to %s, with a backup every %v; any moment of the last %v is kept", s.Archive, longDuration(s.Every), longDuration(s.Keep))
}

func scheduleCommand(p *program) *cobra.Command {
	o := &operator{program: p}
	every, keep := longDuration(day), longDuration(14*day)
	var rate string
	var off bool
	cmd := command("schedule ARCHIVE", "Have the cluster ship its log all the time, take backups, and delete old ones", cobra.MaximumNArgs(1), func(ctx context.Context, args []string) (err error) {
		if off == (len(args) == 1) {
			return misuse(errors.New("name an archive, or end the schedule with --off; vertebra backup status shows it"))
		}
		var schedule *backup.Schedule
		text := "there is no schedule, and the log is not shipped; the archive stays as it is"
		if !off {
			schedule = &backup.Schedule{Every: time.Duration(every), Keep: time.Duration(keep)}
			if schedule.Archive, schedule.Rate, err = target(args[0], rate); err != nil {
				return err
			}
			text = describeSchedule(*schedule)
		}
		if err := o.call(ctx, http.MethodPost, "backup/schedule", schedule, new(any)); err != nil {
			return err
		}
		_, err = fmt.Fprintln(o.stdout, text)
		return err
	})
	cmd.Flags().Var(&every, "every", "time between backups")
	cmd.Flags().Var(&keep, "keep", "how far back a restore must be possible; older backups of this cluster in the archive are deleted")
	cmd.Flags().StringVar(&rate, "rate", "", rateUsage)
	cmd.Flags().BoolVar(&off, "off", false, "end the schedule")
	o.flags(cmd.Flags())
	return cmd
}
