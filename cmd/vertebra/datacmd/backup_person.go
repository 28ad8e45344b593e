package datacmd

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"vertebra/api/fhir"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/recovery"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// ephemeralKey generates a key that exists only in this process.
type ephemeralKey struct{}

// Read implements sealed.Source.
func (ephemeralKey) Read(context.Context) ([]byte, error) {
	key := make([]byte, sealed.KeyBytes)
	_, err := rand.Read(key)
	return base64.StdEncoding.AppendEncode([]byte("1 "), key), err
}

func personAsOfCommand(p *cli.Program) *cobra.Command {
	var moment momentFlags
	var scratch string
	cmd := archiveCommand("person ARCHIVE", "Print a patient's record at a point in time; reads the NHS number from standard input",
		cobra.ExactArgs(1), func(ctx context.Context, a *archive.Archive, _ *sealed.Keyring, _ []string) error {
			line, err := (&adminapi.Operator{Program: p}).ReadLine(100)
			number, ok := fhir.ReadNumber(line)
			if err != nil || !ok {
				return cli.UsageError(errors.New("standard input has no NHS number: it has ten digits, and the last one checks the others"))
			}
			m, err := moment.find(ctx, a)
			if err != nil {
				return err
			}
			later, err := findSuccessors(ctx, p.Stderr, a, m)
			if err != nil {
				return err
			}
			erased := findErasures(ctx, p.Stderr, a, m, later)
			if erased.Unreachable != nil {
				return fmt.Errorf("cannot check whether the person has been erased: %w", erased.Unreachable)
			}
			names := func(e record.Erasure) bool { return slices.Contains(e.Subjects, string(number)) }
			if slices.ContainsFunc(erased.Erasures, names) {
				return errors.New("the person has been erased")
			}
			keys, err := sealed.OpenKeyring(ctx, ephemeralKey{}) // so that files left by a crash are unreadable
			if err != nil {
				return err
			}
			dir, err := os.MkdirTemp(scratch, "vertebra-person-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			key := record.Key{Subject: record.Subject(number), Table: record.Demographics}
			return recovery.ReadAsOf(ctx, a, m, key.Subject, dir, keys, func(view *storage.View) error {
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
				fmt.Fprintf(p.Stderr, "version %d, as it was at %s\n", was.Version, archive.Stamp(m.Cut.Time))
				_, err = fmt.Fprintln(p.Stdout, pretty.String())
				return err
			})
		})
	cmd.Long = `Print a person's Patient resource as it was at a point in time in an archive.

The NHS number is read from standard input. The person's shard is restored into a
temporary directory for this, encrypted with a key that is not kept. The output is
unfiltered, and is not audited: the command needs only the archive and its keys.`
	cmd.Flags().StringVar(&scratch, "scratch", "", "directory with space for one shard (default: the temporary directory)")
	moment.flags(cmd.Flags())
	return cmd
}
