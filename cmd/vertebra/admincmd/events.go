package admincmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api/server/delivery"
	"vertebra/api/services/events"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// EventsCommand returns the events command.
func EventsCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	resend := eachIDCommand(o, "resend ID...", "Retry the delivery of dead letters", "resend")
	discard := eachIDCommand(o, "discard ID...", "Delete dead letters without delivering them", "discard")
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
		deadLettersCommand(o), resend, discard, replayCommand(o), stage, areaCommand(o), systemCommand(o),
		subscriptionCommand(o), webhookCommand(o))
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

// eachIDCommand returns a command that sends one request for each of its arguments.
func eachIDCommand(o *adminapi.Operator, use, short, path string) *cobra.Command {
	return cli.Command(use, short, cobra.MinimumNArgs(1), func(ctx context.Context, ids []string) error {
		for _, id := range ids {
			var resp delivery.Response
			if err := o.Call(ctx, http.MethodPost, "events/"+path, delivery.Request{ID: id}, &resp); err != nil {
				return fmt.Errorf("%s: %w", id, err)
			}
		}
		return nil
	})
}

// printPages prints every page of a list. Its path must end where the cursor follows.
func printPages(ctx context.Context, o *adminapi.Operator, path string, print func(io.Writer, delivery.Response)) error {
	out := bufio.NewWriter(o.Stdout)
	for from := ""; ; {
		var page delivery.Response
		if err := o.Call(ctx, http.MethodGet, path+from, nil, &page); err != nil {
			return err
		}
		print(out, page)
		if err := out.Flush(); err != nil {
			return err
		}
		if page.Next == "" {
			return nil
		}
		from = page.Next
	}
}

func printNote(o *adminapi.Operator, resp delivery.Response) (err error) {
	if resp.Note != "" {
		_, err = fmt.Fprintln(o.Stderr, resp.Note)
	}
	return err
}

func deadLettersCommand(o *adminapi.Operator) *cobra.Command {
	return cli.Command("dead-letters", "List abandoned deliveries and why they failed", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		return printPages(ctx, o, "events/dead-letters?from=", func(out io.Writer, page delivery.Response) {
			for _, l := range page.Letters {
				since := time.UnixMicro(l.Since).UTC().Format(time.RFC3339)
				content := cmp.Or(l.EventType, l.Workflow, "-")
				fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\n", l.ID, since, l.Kind, l.To, l.Reason, content)
			}
		})
	})
}

func subscriptionCommand(o *adminapi.Operator) *cobra.Command {
	var mailbox string
	const short = "List subscriptions: ID, state, owner, endpoint and criteria"
	list := cli.Command("list", short, cobra.NoArgs, func(ctx context.Context, _ []string) error {
		path := "events/subscriptions?mailbox=" + url.QueryEscape(mailbox) + "&from="
		return printPages(ctx, o, path, func(out io.Writer, page delivery.Response) {
			for _, s := range page.Subscriptions {
				fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%q\n", s.ID, s.State, s.Owner, s.Endpoint, s.Criteria)
			}
		})
	})
	list.Flags().StringVar(&mailbox, "mailbox", "", "list only the subscriptions that deliver to this mailbox")
	end := eachIDCommand(o, "end ID...", "Delete subscriptions", "unsubscribe")
	return cli.Group("subscription", "Manage the clients' subscriptions to messages and signals", list, end)
}

func replayCommand(o *adminapi.Operator) *cobra.Command {
	var r delivery.Request
	var since string
	cmd := cli.Command("replay", "Redeliver all retained events since a given time to a mailbox or webhook", cobra.NoArgs, func(ctx context.Context, _ []string) (err error) {
		if r.Since, err = time.Parse(time.RFC3339, since); err != nil {
			return cli.UsageError(cli.NotATime("since"))
		}
		replayed := 0
		var part delivery.Response
		for r.Cursor = (&jobapi.EventID{}); r.Cursor != nil; {
			part = delivery.Response{}
			if err := o.Call(ctx, http.MethodPost, "events/replay", r, &part); err != nil {
				return fmt.Errorf("the replay stopped after %d deliveries: %w", replayed, err)
			}
			replayed, r.Cursor = replayed+part.Replayed, part.Cursor
		}
		_, err = fmt.Fprintf(o.Stdout, "%d deliveries are made again\n", replayed)
		return errors.Join(err, printNote(o, part))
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
			return errors.Join(err, printNote(o, a))
		})
	add.Flags().StringVar(&r.Criteria, "criteria", "", "event filter, such as eventType='pds-change-of-gp-2'")
	add.Flags().StringVar(&r.URL, "url", "", "URL to deliver events to")
	add.Flags().StringVar(&r.Application, "app", "", "application whose list and grant of pointer types the criteria use")
	add.Flags().StringVar(&r.ODS, "organisation", "", "organisation whose grant applies to signals about pointers")
	add.Flags().StringVar(&r.Replace, "replace", "",
		"ID of a webhook that keeps its queue, and gets a new secret and any URL or criteria given")
	end := eventsCall(o, "end ID", "Delete a webhook and the signals that wait for it", cobra.ExactArgs(1), "webhook",
		func(args []string) (delivery.Request, error) { return delivery.Request{ID: args[0]}, nil },
		func(a delivery.Response) error { return printNote(o, a) })
	list := cli.Command("list", "List the webhooks, without their secrets", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		for behind := ""; ; {
			var page delivery.Response
			if err := o.Call(ctx, http.MethodGet, "events/webhooks?behind="+behind, nil, &page); err != nil {
				return err
			}
			if page.Paused && behind == "" {
				fmt.Fprintln(o.Stderr, delivery.PauseAdvice)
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
				if w.LagSeconds > 0 {
					fails += fmt.Sprintf("\t%v behind", time.Duration(w.LagSeconds)*time.Second)
				}
				if _, err := fmt.Fprintf(o.Stdout, "%s\t%s\t%s%s\n", w.ID, w.Criteria, w.URL, fails); err != nil {
					return err
				}
			}
		}
	})
	resume := eventsCall(o, "resume", "Try failing webhooks at once, and end the pause after a restore or a copy", cobra.NoArgs, "resume",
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
