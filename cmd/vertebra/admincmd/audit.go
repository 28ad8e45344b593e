package admincmd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api/framework/access"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/auditdir"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/textfile"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// AuditCommand returns the audit command.
func AuditCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	cmd := cli.Group("audit", "Query, export, verify and archive the audit log",
		auditPersonCommand(o), auditUserCommand(o), auditExportCommand(o), auditVerifyCommand(o), auditArchiveCommand(o),
		auditShipCommand(o))
	o.Flags(cmd.PersistentFlags())
	return cmd
}

// auditQuery holds the flags of an audit log query.
type auditQuery struct {
	from, to, token, application, reason string
}

func (q *auditQuery) flags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&q.from, "from", "", "start of the time range, such as 2026-11-20T12:00:00Z")
	flags.StringVar(&q.to, "to", "", "end of the time range")
	flags.StringVar(&q.token, "token-file", "", "file with an access token that has the scope "+access.AuditScope+"; also VERTEBRA_TOKEN_FILE")
	flags.StringVar(&q.application, "application", "", "application to query as, for a node that runs with --access gateway")
	cmd.MarkFlagsMutuallyExclusive("application", "token-file")
	flags.StringVar(&q.reason, "reason", "", "reason for the query, recorded in the audit log")
}

func auditPersonCommand(o *adminapi.Operator) *cobra.Command {
	var q auditQuery
	cmd := cli.Command("person", "Print the accesses to a patient's data; reads the NHS number from standard input", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		number, err := o.ReadLine(100)
		if err != nil {
			return fmt.Errorf("audit: standard input: %w", err)
		}
		return printAccesses(ctx, o, q, map[string]any{"nhsNumber": number})
	})
	cmd.Long = `Print the accesses to a patient's data as FHIR AuditEvents, one per line.

The NHS number is read from standard input, to keep it out of process lists and shell history.`
	q.flags(cmd)
	return cmd
}

func auditUserCommand(o *adminapi.Operator) *cobra.Command {
	var q auditQuery
	cmd := cli.Command("user ID", "Print the accesses by a user, or by an application acting without a user", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		return printAccesses(ctx, o, q, map[string]any{"user": args[0]})
	})
	q.flags(cmd)
	return cmd
}

func auditExportCommand(o *adminapi.Operator) *cobra.Command {
	var q auditQuery
	cmd := cli.Command("export", "Print all audit entries in a form that 'audit verify --from' can check", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		return printAccesses(ctx, o, q, map[string]any{})
	})
	q.flags(cmd)
	return cmd
}

// printAccesses runs an audit log query and streams the result to standard output.
func printAccesses(ctx context.Context, o *adminapi.Operator, q auditQuery, request map[string]any) error {
	for name, value := range map[string]string{"from": q.from, "to": q.to} {
		if value == "" {
			continue
		}
		at, err := time.Parse(time.RFC3339, value)
		if err != nil {
			return cli.UsageError(cli.NotATime(name))
		}
		request[name] = at
	}
	// The headers name the operator and the reason.
	headers := http.Header{}
	if q.application != "" {
		headers.Set("NHSD-Access-Mode", string(access.Application))
		headers.Set("NHSD-Application-ID", q.application)
		headers.Set("NHSD-Scopes", access.AuditScope)
	} else if file := cmp.Or(q.token, adminapi.Variable(o.Environ, "TOKEN_FILE")); file != "" {
		token, err := textfile.Read(file)
		if err != nil {
			return fmt.Errorf("audit: %w", err)
		}
		headers.Set("Authorization", "Bearer "+string(bytes.TrimSpace(token)))
	} else {
		return cli.UsageError(errors.New("audit: credentials are required: use --token-file with a token that has the scope " + access.AuditScope +
			", or --application if the node runs with --access gateway"))
	}
	if q.reason != "" {
		headers.Set("Vertebra-Reason", q.reason)
	}
	return o.Stream(ctx, "accesses", headers, request, func(resp *http.Response) error {
		if kind := resp.Header.Get("Content-Type"); kind != archive.ContentType { // other versions may send an error with a success status
			text, _ := io.ReadAll(io.LimitReader(resp.Body, adminapi.MaxClusterBytes))
			return fmt.Errorf("audit: %s did not return audit entries: %s", resp.Request.URL.Host, cmp.Or(adminapi.OutcomeText(text), "the response has content type "+kind))
		}
		if _, err := io.Copy(o.Stdout, resp.Body); err != nil {
			return fmt.Errorf("audit: the response was cut off: %w; "+
				"vertebra cluster status shows whether a shard or the audit archive is unavailable", err)
		}
		return nil
	})
}

func auditVerifyCommand(o *adminapi.Operator) *cobra.Command {
	var data, from, key string
	var source cli.KeySource
	var ask bool
	var whole clusterCheck
	cmd := cli.Command("verify (--data DIR | --from FILE | --cluster)",
		"Check a node's audit log, an export or the cluster's audit log for tampering",
		cobra.NoArgs, func(ctx context.Context, _ []string) error {
			if whole.on {
				return whole.run(ctx, o, key)
			}
			if whole != (clusterCheck{}) {
				return cli.UsageError(errors.New("audit verify: --since, --until and --witness need --cluster"))
			}
			report, err := verifyAudit(ctx, o, source, data, from, key, ask)
			if err != nil {
				return err
			}
			for _, note := range report.Notes {
				fmt.Fprintf(o.Stdout, "note: %s\n", note)
			}
			for _, finding := range report.Findings {
				fmt.Fprintf(o.Stdout, "%s\n", finding)
			}
			ends := "it was closed"
			if !report.Closed {
				ends = fmt.Sprintf("it was not closed; signed up to line %d", report.Signed)
			}
			fmt.Fprintf(o.Stdout, "log %s, lines %d to %d, %d accesses, %s; key %x: %d findings\n",
				report.Log, report.First, report.Last, report.Accesses, ends, []byte(report.Key), len(report.Findings))
			if len(report.Findings) > 0 {
				return errAuditAltered()
			}
			return nil
		})
	cmd.Long = `Check that no line of a node's audit log, or of an export, was removed, changed, moved or added.

With --ask, the command fetches the node's public key and last known log position from the
cluster. That also detects a log that was truncated or recreated.

With --cluster, it checks the entries of any age in the shards and the archive against their
signed chains, and says which entries are not chained.

The exit status is 3 if there are findings.`
	flags := cmd.Flags()
	flags.StringVar(&data, "data", "", "data directory of a node, which may be running")
	source.Flags(flags)
	flags.StringVar(&from, "from", "", "file with the output of 'audit export', 'audit person' or 'audit user'")
	flags.StringVar(&key, "key", "", "the public key of the node, or with --cluster of the chains, in hexadecimal")
	flags.BoolVar(&ask, "ask", false, "verify against the key and log position stored in the cluster at --admin")
	whole.flags(cmd)
	return cmd
}

func verifyAudit(ctx context.Context, o *adminapi.Operator, source cli.KeySource, data, from, key string, ask bool) (audit.Report, error) {
	public, err := hex.DecodeString(key)
	if err != nil || key != "" && len(public) != ed25519.PublicKeySize || (data == "") == (from == "") {
		return audit.Report{}, cli.UsageError(errors.New("audit verify: use exactly one of --data and --from; --key, if set, must be 64 hexadecimal digits"))
	}
	if key == "" {
		public = nil
	}
	keys, err := source.Open(ctx)
	if err != nil {
		return audit.Report{}, cli.UsageError(err)
	}
	fs := storage.OSFS()
	if data != "" {
		if err := checkDecryptable(fs, keys, filepath.Join(data, auditdir.Name)); err != nil {
			return audit.Report{}, err
		}
	}
	if keys != nil {
		fs = sealed.New(fs, keys, sealed.Options{AllowUnencrypted: true}) // some files may not be encrypted yet
	}
	verify := func(key ed25519.PublicKey, anchor audit.Anchor) (audit.Report, error) {
		if from == "" {
			return audit.Verify(auditdir.FS{FS: fs}, filepath.Join(data, auditdir.Name), key, anchor)
		}
		file, err := os.Open(from)
		if err != nil {
			return audit.Report{}, err
		}
		defer file.Close() // read only
		return audit.VerifyExport(file, key)
	}
	report, err := verify(public, audit.Anchor{})
	if err != nil || !ask || report.Log == "" && len(report.Findings) > 0 { // too little remains to identify the log
		return report, err
	}
	var known archive.Anchor
	if err := o.Call(ctx, http.MethodPost, "accesses/log", map[string]string{"log": report.Log}, &known); err != nil {
		return report, fmt.Errorf("audit verify: log %q: %w", report.Log, err)
	}
	anchor := audit.Anchor{Number: known.Number}
	if anchor.Link, err = hex.DecodeString(known.Link); err != nil {
		return report, fmt.Errorf("audit verify: invalid response: %w", err)
	}
	if public, err = hex.DecodeString(known.Key); err != nil {
		return report, fmt.Errorf("audit verify: invalid response: %w", err)
	}
	return verify(public, anchor)
}

// checkDecryptable returns a usage error if the directory is encrypted and keys cannot decrypt it, so that a wrong key is not
// reported as tampering.
func checkDecryptable(fs storage.FS, keys *sealed.Keyring, folder string) error {
	_, err := sealed.Check(fs, keys, true, folder)
	switch {
	case errors.Is(err, sealed.ErrNoKey):
		return cli.UsageError(errors.New("audit: the data directory is encrypted: give --" + cli.KeyFileFlag))
	case errors.Is(err, sealed.ErrWrongKey), errors.Is(err, sealed.ErrVersionMissing):
		return cli.UsageError(fmt.Errorf("audit: %w", err))
	}
	return nil // verification reports any other problem
}
