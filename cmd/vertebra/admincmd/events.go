package admincmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api/server/delivery"
	"vertebra/api/services/events"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// EventsCommand returns the events command.
func EventsCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	resend := eventsCall(o, "resend ID", "Retry the delivery of a dead letter", cobra.ExactArgs(1), "resend",
		func(args []string) (delivery.Request, error) { return delivery.Request{ID: args[0]}, nil }, nil)
	stage := eventsCall(o, "stage EVENT STAGE", "Set an event type's lifecycle stage: active, deprecated, no-longer-supported or withdrawn",
		cobra.ExactArgs(2), "stage", func(args []string) (delivery.Request, error) {
			stage := events.Lifecycle(args[1])
			if stage == "active" {
				stage = ""
			}
			if !stage.Known() {
				return delivery.Request{}, errors.New("events stage: the stage is active, deprecated, no-longer-supported or withdrawn")
			}
			return delivery.Request{Event: args[0], Stage: stage}, nil
		}, nil)
	cmd := cli.Group("events", "Manage event routing, webhooks and failed deliveries",
		deadLettersCommand(o), resend, replayCommand(o), stage, areaCommand(o), systemCommand(o), webhookCommand(o))
	o.Flags(cmd.PersistentFlags())
	return cmd
}

// eventsCall returns a command that sends one request to the events admin API. print may be nil.
func eventsCall(o *adminapi.Operator, use, short string, args cobra.PositionalArgs, path string, request func(args []string) (delivery.Request, error), print func(delivery.Response) error) *cobra.Command {
	return cli.Command(use, short, args, func(ctx context.Context, args []string) error {
		r, err := request(args)
		if err != nil {
			return cli.UsageError(err)
		}
		var resp delivery.Response
		err = o.Call(ctx, http.MethodPost, "events/"+path, r, &resp)
		if err != nil || print == nil {
			return err
		}
		return print(resp)
	})
}

func deadLettersCommand(o *adminapi.Operator) *cobra.Command {
	return cli.Command("dead-letters", "List abandoned deliveries and why they failed", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		var resp delivery.Response
		if err := o.Call(ctx, http.MethodGet, "events/dead-letters", nil, &resp); err != nil {
			return err
		}
		for _, l := range resp.Letters {
			since := time.UnixMicro(l.Since).UTC().Format(time.RFC3339)
			if _, err := fmt.Fprintf(o.Stdout, "%s\t%s\t%s\t%s\t%s\n", l.ID, since, l.Kind, l.To, l.Reason); err != nil {
				return err
			}
		}
		return nil
	})
}

func replayCommand(o *adminapi.Operator) *cobra.Command {
	var r delivery.Request
	var since string
	cmd := cli.Command("replay", "Redeliver all retained events since a given time to a mailbox or webhook", cobra.NoArgs, func(ctx context.Context, _ []string) (err error) {
		if r.Since, err = time.Parse(time.RFC3339, since); err != nil {
			return cli.UsageError(cli.NotATime("since"))
		}
		replayed := 0
		for r.Cursor = (&cluster.EventID{}); r.Cursor != nil; {
			var part delivery.Response
			if err := o.Call(ctx, http.MethodPost, "events/replay", r, &part); err != nil {
				return fmt.Errorf("the replay stopped after %d deliveries: %w", replayed, err)
			}
			replayed, r.Cursor = replayed+part.Replayed, part.Cursor
		}
		_, err = fmt.Fprintf(o.Stdout, "%d deliveries are made again\n", replayed)
		return err
	})
	flags := cmd.Flags()
	flags.StringVar(&since, "since", "", "start time, such as 2026-11-20T12:00:00Z")
	flags.StringVar(&r.Mailbox, "mailbox", "", "ID of the mailbox to redeliver to")
	flags.StringVar(&r.Webhook, "webhook", "", "ID of the webhook to redeliver to")
	return cmd
}

func systemCommand(o *adminapi.Operator) *cobra.Command {
	var r delivery.Request
	cmd := eventsCall(o, "system", "Assign a system (ASID) to an organisation, or a mailbox to a local authority", cobra.NoArgs, "system",
		func([]string) (delivery.Request, error) { return r, nil }, nil)
	flags := cmd.Flags()
	flags.StringVar(&r.ASID, "asid", "", "12-digit system ID")
	flags.StringVar(&r.ODS, "ods", "", "ODS code of the organisation that owns the system")
	flags.StringVar(&r.Council, "council", "", "code of a local authority")
	flags.StringVar(&r.Mailbox, "mailbox", "", "mailbox for the local authority's notifications")
	return cmd
}

func webhookCommand(o *adminapi.Operator) *cobra.Command {
	var r delivery.Request
	add := eventsCall(o, "add", "Create a webhook and print its ID and secret; the secret is shown only once", cobra.NoArgs, "webhook",
		func([]string) (delivery.Request, error) { return r, nil },
		func(a delivery.Response) error {
			_, err := fmt.Fprintf(o.Stdout, "%s\t%s\n", a.ID, a.Secret)
			if a.Note != "" {
				fmt.Fprintln(o.Stderr, a.Note)
			}
			return err
		})
	add.Flags().StringVar(&r.Criteria, "criteria", "", "event filter, such as eventType='pds-change-of-gp-2'")
	add.Flags().StringVar(&r.URL, "url", "", "URL to deliver events to")
	end := eventsCall(o, "end ID", "Delete a webhook", cobra.ExactArgs(1), "webhook",
		func(args []string) (delivery.Request, error) { return delivery.Request{ID: args[0]}, nil }, nil)
	list := cli.Command("list", "List the webhooks, without their secrets", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		for behind := ""; ; {
			var page delivery.Response
			if err := o.Call(ctx, http.MethodGet, "events/webhooks?behind="+behind, nil, &page); err != nil {
				return err
			}
			if page.Paused && behind == "" {
				fmt.Fprintln(o.Stderr, "webhooks are paused since a restore: vertebra events webhook resume")
			}
			if len(page.Webhooks) == 0 {
				return nil
			}
			for _, w := range page.Webhooks {
				behind = w.ID
				fails := ""
				if !w.Failing.IsZero() {
					fails = fmt.Sprintf("\tfails since %s: %s", w.Failing.UTC().Format(time.RFC3339), w.Reason)
				}
				if _, err := fmt.Fprintf(o.Stdout, "%s\t%s\t%s%s\n", w.ID, w.Criteria, w.URL, fails); err != nil {
					return err
				}
			}
		}
	})
	resume := eventsCall(o, "resume", "Resume webhook deliveries after a restore, starting with queued events", cobra.NoArgs, "resume",
		func([]string) (delivery.Request, error) { return delivery.Request{}, nil },
		func(a delivery.Response) error {
			text := "webhooks were not paused"
			if a.Paused {
				text = "webhooks are called again"
			}
			_, err := fmt.Fprintln(o.Stdout, text)
			return err
		})
	return cli.Group("webhook", "Manage webhooks, which deliver events signed as specified at standardwebhooks.com", add, end, list, resume)
}
