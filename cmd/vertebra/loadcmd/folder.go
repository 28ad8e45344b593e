package loadcmd

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc/metadata"

	"vertebra/api/client"
	"vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/synthea"
)

// FolderSeed is the sandbox seed that LoadFolder needs: its own mailbox, and that of the submissions service.
const FolderSeed = `{"seed":{"mailboxes":[{"mailbox_id":"` + folderMailbox + `","ods_code":"X26","sends":["DSP_SUBMISSION"]},
	{"mailbox_id":"` + submissionsMailbox + `","mailbox_name":"Submissions","billing_entity":"England",
	"ods_code":"X26","org_code":"X26","receives":["DSP_SUBMISSION"],"service":true}]}}`

const (
	folderMailbox      = "X26SYNTHEA"
	submissionsMailbox = "X26HC038"
	// reportTimeout limits the wait for the report on one batch, and reportInterval is the time between polls.
	reportTimeout  = 10 * time.Minute
	reportInterval = 100 * time.Millisecond
)

// LoadFolder loads a Synthea output folder into the sandbox at httpAddress and s.GRPC, and prints what it loaded.
func LoadFolder(ctx context.Context, p *cli.Program, folder, httpAddress string, s Settings) error {
	conn, _, err := s.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	sandbox, err := client.New(ctx, client.Config{Endpoints: []string{"http://" + httpAddress}})
	if err != nil {
		return err
	}
	defer sandbox.Close()
	sent, printed := 0, time.Now()
	showProgress := func(lines []byte) {
		if time.Since(printed) >= cli.ProgressEvery {
			fmt.Fprintf(p.Stderr, "%s: %d resources so far\n", folder, sent)
			printed = time.Now()
		}
		sent += bytes.Count(lines, []byte("\n"))
	}
	report, err := synthea.Load(ctx, os.DirFS(folder), synthea.Target{
		Load: func(ctx context.Context, lines []byte) (map[int64]string, error) {
			showProgress(lines)
			rejected := map[int64]string{}
			_, err := load.Run(metadata.NewOutgoingContext(ctx, s.caller()), vertebrav1.NewLocatorClient(conn),
				bytes.NewReader(lines), load.Options{OnBad: func(bad load.BadLine) { rejected[bad.Line] = bad.Reason }})
			return rejected, err
		},
		Submit: func(ctx context.Context, lines []byte) (map[int64]string, error) {
			showProgress(lines)
			return submit(ctx, sandbox.Mailbox(folderMailbox, "password", "TestKey"), lines)
		},
	})
	if err != nil {
		return err
	}
	// The report stays out of the log, because Synthea names its files after their patients.
	fmt.Fprintf(p.Stdout, "%s:\n%s", folder, report)
	if report.FirstPatient != "" {
		fmt.Fprintf(p.Stdout, "The first patient has the NHS number %s.\n", report.FirstPatient)
	}
	return nil
}

// submit sends a file to the submissions service, and returns the reasons for the lines that were not stored.
func submit(ctx context.Context, mailbox *client.Mailbox, lines []byte) (map[int64]string, error) {
	localID := rand.Text()
	_, err := mailbox.Do(ctx, client.Request{
		Method: http.MethodPost, Path: "/outbox", Body: lines, Idempotent: true,
		Header: http.Header{
			"Mex-To": {submissionsMailbox}, "Mex-Workflowid": {"DSP_SUBMISSION"}, "Mex-Localid": {localID},
			"Content-Type": {"application/fhir+ndjson"},
		},
	})
	if err != nil {
		return nil, fmt.Errorf("submit activity: %w", err)
	}
	report, err := awaitReport(ctx, mailbox, localID)
	if err != nil {
		return nil, fmt.Errorf("wait for the report on submitted activity: %w", err)
	}
	rejected := map[int64]string{}
	for entry := range bytes.Lines(report) {
		if line := gjson.GetBytes(entry, "line"); line.Exists() {
			rejected[line.Int()] = gjson.GetBytes(entry, "text").Str
		}
	}
	return rejected, nil
}

// awaitReport returns the report with the given local ID. It discards those that an interrupted load has left.
func awaitReport(ctx context.Context, mailbox *client.Mailbox, localID string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for {
		for id, err := range mailbox.Inbox(ctx, "DSP_SUBMISSION_REPORT") {
			if err != nil {
				return nil, err
			}
			var report bytes.Buffer
			header, err := mailbox.Download(ctx, id, &report)
			if err == nil {
				err = mailbox.Acknowledge(ctx, id)
			}
			if err != nil || header.Get("Mex-Localid") == localID {
				return report.Bytes(), err
			}
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(reportInterval):
		}
	}
}
