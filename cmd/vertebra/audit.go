package main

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
	"vertebra/cmd/vertebra/textfile"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

func auditCommand(p *program) *cobra.Command {
	o := &operator{program: p}
	cmd := group("audit", "Ask who looked at whom, and check that nobody changed what was written down about it",
		o.auditPersonCommand(), o.auditUserCommand(), o.auditExportCommand(), o.auditVerifyCommand())
	o.flags(cmd.PersistentFlags())
	return cmd
}

// auditQuestion holds the flags of an audit log query.
type auditQuestion struct {
	from, to, token, application, reason string
}

func (q *auditQuestion) flags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&q.from, "from", "", "accesses from this time on, such as 2026-11-20T12:00:00Z")
	flags.StringVar(&q.to, "to", "", "accesses up to this time")
	flags.StringVar(&q.token, "token-file", "", "file with an access token that has the scope "+access.AuditScope+"; also VERTEBRA_TOKEN_FILE")
	flags.StringVar(&q.application, "application", "", "application that asks, as a gateway would say it to a node of --access gateway")
	cmd.MarkFlagsMutuallyExclusive("application", "token-file")
	flags.StringVar(&q.reason, "reason", "", "why it is asked, which is written down")
}

func (o *operator) auditPersonCommand() *cobra.Command {
	var q auditQuestion
	cmd := command("person", "Print who looked at a person's data; the NHS number comes on standard input", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		number, err := o.readLine(100)
		if err != nil {
			return fmt.Errorf("audit: standard input: %w", err)
		}
		return o.printAccesses(ctx, q, map[string]any{"nhsNumber": number})
	})
	cmd.Long = `Print who looked at a person's data, as FHIR AuditEvents, one a line.

The NHS number is read from standard input, where no process list or shell history shows it.`
	q.flags(cmd)
	return cmd
}

func (o *operator) auditUserCommand() *cobra.Command {
	var q auditQuestion
	cmd := command("user ID", "Print whose data a user looked at, or an application where no user was named", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		return o.printAccesses(ctx, q, map[string]any{"user": args[0]})
	})
	q.flags(cmd)
	return cmd
}

func (o *operator) auditExportCommand() *cobra.Command {
	var q auditQuestion
	cmd := command("export", "Print all accesses; verify --from checks what was printed", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		return o.printAccesses(ctx, q, map[string]any{})
	})
	q.flags(cmd)
	return cmd
}

// printAccesses runs an audit log query and streams the result to standard output.
func (o *operator) printAccesses(ctx context.Context, q auditQuestion, request map[string]any) error {
	for name, value := range map[string]string{"from": q.from, "to": q.to} {
		if value == "" {
			continue
		}
		at, err := time.Parse(time.RFC3339, value)
		if err != nil {
			return misuse(notATime(name))
		}
		request[name] = at
	}
	// The headers name the operator and the reason.
	headers := http.Header{}
	if q.application != "" {
		headers.Set("NHSD-Access-Mode", string(access.Application))
		headers.Set("NHSD-Application-ID", q.application)
		headers.Set("NHSD-Scopes", access.AuditScope)
	} else if file := cmp.Or(q.token, variable(o.environ, "TOKEN_FILE")); file != "" {
		token, err := textfile.Read(file)
		if err != nil {
			return fmt.Errorf("audit: %w", err)
		}
		headers.Set("Authorization", "Bearer "+string(bytes.TrimSpace(token)))
	} else {
		return misuse(errors.New("audit: who asks? --token-file names a token with the scope " + access.AuditScope +
			"; a node of --access gateway wants --application"))
	}
	if q.reason != "" {
		headers.Set("Vertebra-Reason", q.reason)
	}
	return o.stream(ctx, "accesses", headers, request, func(answer *http.Response) error {
		if kind := answer.Header.Get("Content-Type"); kind != archive.ContentType { // other versions may send an error with a success status
			text, _ := io.ReadAll(io.LimitReader(answer.Body, maxClusterBytes))
			return fmt.Errorf("audit: %s has not answered the question: %s", answer.Request.URL.Host, cmp.Or(outcomeText(text), "its answer is "+kind))
		}
		if _, err := io.Copy(o.stdout, answer.Body); err != nil {
			return fmt.Errorf("audit: the answer was cut off: %w", err)
		}
		return nil
	})
}

func (o *operator) auditVerifyCommand() *cobra.Command {
	var data, from, key string
	var source keySource
	var ask bool
	cmd := command("verify (--data DIR | --from FILE)", "Check that no line of a node's log, or of an export, was removed, changed, moved or added",
		cobra.NoArgs, func(ctx context.Context, _ []string) error {
			report, err := o.verifyAudit(ctx, source, data, from, key, ask)
			if err != nil {
				return err
			}
			for _, note := range report.Notes {
				fmt.Fprintf(o.stdout, "note: %s\n", note)
			}
			for _, finding := range report.Findings {
				fmt.Fprintf(o.stdout, "%s\n", finding)
			}
			ends := "it was closed"
			if !report.Closed {
				ends = fmt.Sprintf("it was not closed; signed up to line %d", report.Signed)
			}
			fmt.Fprintf(o.stdout, "log %s, lines %d to %d, %d accesses, %s; key %x: %d findings\n",
				report.Log, report.First, report.Last, report.Accesses, ends, []byte(report.Key), len(report.Findings))
			if len(report.Findings) > 0 {
				return &statusError{exitFindings, errors.New("audit verify: what was written down was changed")}
			}
			return nil
		})
	cmd.Long = `Check that no line of a node's log, or of an export, was removed, changed, moved or added.

With --ask the cluster is asked by which key the node signs, and how far its log had come:
that finds a log whose end was cut off, or which was made anew. The status is 3 when
something is found.`
	flags := cmd.Flags()
	flags.StringVar(&data, "data", "", "data folder of a node; it may be running")
	source.flags(flags)
	flags.StringVar(&from, "from", "", "file that audit export, person or user printed")
	flags.StringVar(&key, "key", "", "public key of the node, hexadecimal")
	flags.BoolVar(&ask, "ask", false, "ask the cluster, at --admin, what it knows of the log")
	return cmd
}

func (o *operator) verifyAudit(ctx context.Context, source keySource, data, from, key string, ask bool) (audit.Report, error) {
	public, err := hex.DecodeString(key)
	if err != nil || key != "" && len(public) != ed25519.PublicKeySize || (data == "") == (from == "") {
		return audit.Report{}, misuse(errors.New("audit verify: one of --data and --from, and a key of 64 hexadecimal digits if any"))
	}
	if key == "" {
		public = nil
	}
	keys, err := source.open(ctx)
	if err != nil {
		return audit.Report{}, misuse(err)
	}
	fs := storage.MachineFS()
	if data != "" {
		if err := isOpen(fs, keys, filepath.Join(data, accessFolder)); err != nil {
			return audit.Report{}, err
		}
	}
	if keys != nil {
		fs = sealed.New(fs, keys, sealed.Options{Adopt: true}) // some files may not be encrypted yet
	}
	verify := func(key ed25519.PublicKey, anchor audit.Anchor) (audit.Report, error) {
		if from == "" {
			return audit.Verify(logFiles{fs}, filepath.Join(data, accessFolder), key, anchor)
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
	if err := o.call(ctx, http.MethodPost, "accesses/log", map[string]string{"log": report.Log}, &known); err != nil {
		return report, fmt.Errorf("audit verify: log %q: %w", report.Log, err)
	}
	anchor := audit.Anchor{Number: known.Number}
	if anchor.Link, err = hex.DecodeString(known.Link); err != nil {
		return report, fmt.Errorf("audit verify: the answer is not understood: %w", err)
	}
	if public, err = hex.DecodeString(known.Key); err != nil {
		return report, fmt.Errorf("audit verify: the answer is not understood: %w", err)
	}
	return verify(public, anchor)
}

// isOpen returns a usage error if the directory is encrypted and keys cannot decrypt it, so that a wrong key is not
// reported as tampering.
func isOpen(fs storage.FS, keys *sealed.Keyring, folder string) error {
	_, err := sealed.Check(fs, keys, true, folder)
	switch {
	case errors.Is(err, sealed.ErrNoKey):
		return misuse(errors.New("audit verify: the folder is encrypted: give --" + keyFileFlag))
	case errors.Is(err, sealed.ErrWrongKey), errors.Is(err, sealed.ErrVersionMissing):
		return misuse(fmt.Errorf("audit verify: %w", err))
	}
	return nil // verification reports any other problem
}
