package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/cluster"
	"vertebra/cluster/backup/archive"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// momentFlags say which moment of an archive a command is about.
type momentFlags struct{ at, backup, cluster string }

func (f *momentFlags) flags(flags *pflag.FlagSet) {
	flags.StringVar(&f.at, "at", "", "time such as 2026-12-24T06:00:00Z: the newest moment at or before it (default: the newest of all)")
	flags.StringVar(&f.backup, "backup", "", "id of a backup: its own moment")
	flags.StringVar(&f.cluster, "cluster", "", "id of the cluster, where the archive has several")
}

func (f momentFlags) find(ctx context.Context, a *archive.Archive) (archive.Moment, error) {
	want := archive.Choice{Backup: strings.TrimSpace(f.backup), Cluster: strings.ToLower(strings.TrimSpace(f.cluster))}
	if f.at != "" && f.backup != "" {
		return archive.Moment{}, misuse(&settingError{"at", "there is --backup too: say one"})
	}
	if f.at != "" {
		// As logs and statuses print it, too. A time without a zone is refused: a guess might be an hour out.
		text := strings.Replace(strings.ToUpper(strings.Join(strings.Fields(f.at), " ")), " UTC", "Z", 1)
		var err error
		if want.At, err = time.Parse(time.RFC3339, strings.Replace(text, " ", "T", 1)); err != nil {
			return archive.Moment{}, misuse(&settingError{"at", "is a time with seconds and a zone, such as 2026-12-24T06:00:00Z or 2026-06-24T07:00:00+01:00"})
		}
	}
	m, err := a.Find(ctx, want)
	if errors.Is(err, archive.ErrSeveral) {
		return m, misuse(fmt.Errorf("%w: say which with --cluster; vertebra backup list shows them", err))
	}
	return m, err
}

func restoreCommand(p *program) *cobra.Command {
	var moment momentFlags
	var newKeys string
	var dryRun bool
	var r cluster.Restoration
	r.Drop, r.Set = api.AfterRestore()
	cmd := archiveCommand("restore ARCHIVE --data DIR --node-id NAME --dc NAME", "Make an empty folder the data folder of a new cluster, as the old one was at a moment",
		cobra.ExactArgs(1), func(ctx context.Context, a *archive.Archive, keys *sealed.Keyring, _ []string) (err error) {
			for flag, name := range map[string]string{"node-id": r.NodeID, "dc": r.DataCentre} {
				if !validName(name) {
					return misuse(&settingError{flag, fmt.Sprintf("%q is not a name: lower-case letters, digits and dashes, 63 at most", name)})
				}
			}
			if r.Dir == "" {
				return misuse(&settingError{"data", "is required"})
			}
			if r.Archive, r.Keys = a, keys; newKeys != "" {
				if r.Keys, err = sealed.OpenKeyring(ctx, sealed.FileSource{Path: newKeys}); err != nil {
					return misuse(&settingError{"new-encryption-key-file", err.Error()})
				}
			}
			if r.Moment, err = moment.find(ctx, a); err != nil {
				return err
			}
			m := r.Moment
			bytes, err := cluster.RestoreBytes(ctx, a, m)
			if err != nil {
				return err
			}
			fmt.Fprintf(p.stdout, "cluster %s as it was at %s, from backup %s: %d shards, up to %s to read\n",
				m.Backup.Cluster, archive.Stamp(m.Cut.Time), m.Backup.ID, len(m.Cut.Shards), bytesText(bytes))
			if dryRun {
				_, err := fmt.Fprintln(p.stdout, "Nothing was written.")
				return err
			}
			var mu sync.Mutex
			done, told := 0, time.Now()
			r.Restored = func(cluster.ShardID) {
				mu.Lock()
				defer mu.Unlock()
				if done++; time.Since(told) > answerPatience {
					told = time.Now()
					fmt.Fprintf(p.stderr, "%d of %d shards are restored\n", done, len(m.Cut.Shards))
				}
			}
			if err := cluster.Restore(ctx, r); err != nil {
				return err
			}
			_, err = fmt.Fprintf(p.stdout, `%s is a new cluster of one. Start it, then add nodes with empty data folders.
All that came after that moment is undone, restrictions, opt-outs and revoked keys too: make those again before clients come.
Tokens and sessions have ended. No webhook is called until: vertebra events webhook resume
No backups are taken until: vertebra backup schedule
`, r.NodeID)
			return err
		})
	flags := cmd.Flags()
	flags.StringVar(&r.Dir, "data", "", "empty directory that becomes the node's data directory")
	flags.StringVar(&r.NodeID, "node-id", "", "name of the node that will run on it")
	flags.StringVar(&r.DataCentre, "dc", "", "data centre where that node stands")
	flags.StringVar(&newKeys, "new-encryption-key-file", "", "file of the keys that encrypt the data directory (default: those of the archive)")
	flags.BoolVar(&dryRun, "dry-run", false, "say which moment it would be and how large, and write nothing")
	moment.flags(flags)
	for _, required := range []string{"data", "node-id", "dc"} {
		_ = cmd.MarkFlagRequired(required) // an error only when the flag does not exist
	}
	return cmd
}

// passingKey is a key that only this process ever has.
type passingKey struct{}

// Read implements sealed.Source.
func (passingKey) Read(context.Context) ([]byte, error) {
	key := make([]byte, sealed.KeyBytes)
	_, err := rand.Read(key)
	return base64.StdEncoding.AppendEncode([]byte("1 "), key), err
}

func personAsOfCommand(p *program) *cobra.Command {
	var moment momentFlags
	var scratch string
	cmd := archiveCommand("person ARCHIVE", "Print a person's record as it was at a moment; the NHS number comes on standard input",
		cobra.ExactArgs(1), func(ctx context.Context, a *archive.Archive, _ *sealed.Keyring, _ []string) error {
			line, err := (&operator{program: p}).readLine(100)
			number, ok := fhir.ReadNumber(line)
			if err != nil || !ok {
				return misuse(errors.New("standard input has no NHS number: it has ten digits, and the last one checks the others"))
			}
			m, err := moment.find(ctx, a)
			if err != nil {
				return err
			}
			keys, err := sealed.OpenKeyring(ctx, passingKey{}) // what a crash leaves of the shard cannot be read
			if err != nil {
				return err
			}
			dir, err := os.MkdirTemp(scratch, "vertebra-person-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			key := record.Key{Subject: record.Subject(number), Table: record.Demographics}
			return cluster.ReadAsOf(ctx, a, m, key.Subject, dir, keys, func(view *storage.View) error {
				was, found, err := view.Get(key)
				if err != nil {
					return err
				}
				if !found {
					return fmt.Errorf("at %s no person had this NHS number", archive.Stamp(m.Cut.Time))
				}
				var pretty bytes.Buffer
				if err := json.Indent(&pretty, was.Body, "", "  "); err != nil {
					return errors.New("the record is not JSON")
				}
				fmt.Fprintf(p.stderr, "version %d, as it was at %s\n", was.Version, archive.Stamp(m.Cut.Time))
				_, err = fmt.Fprintln(p.stdout, pretty.String())
				return err
			})
		})
	cmd.Long = `Print a person's Patient resource as it was at a moment of an archive.

The NHS number is read from standard input. The person's shard is restored into a
temporary directory for this, encrypted with a key that is not kept. The answer is
unfiltered, and no access log has it: it takes the archive and its keys, and no cluster.`
	cmd.Flags().StringVar(&scratch, "scratch", "", "directory with room for one shard (default: the temporary directory)")
	moment.flags(cmd.Flags())
	return cmd
}
