package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"vertebra/api"
	"vertebra/cmd/vertebra/textfile"
)

func mailboxCommand(p *program) *cobra.Command {
	o := &operator{program: p}
	cmd := group("mailbox", "Register mailboxes of message exchange, and list them", o.mailboxAddCommand(),
		command("list", "List the registered mailboxes by organisation, without their secrets", cobra.NoArgs, func(ctx context.Context, _ []string) error {
			return o.listMailboxes(ctx)
		}))
	o.flags(cmd.PersistentFlags())
	return cmd
}

func (o *operator) mailboxAddCommand() *cobra.Command {
	var m api.Mailbox
	var secrets string
	cmd := command("add ID --ods CODE", "Register a mailbox or replace it; its password and shared key come from a file or standard input",
		cobra.ExactArgs(1), func(ctx context.Context, args []string) (err error) {
			m.ID = args[0]
			if m.Password, m.SharedKey, err = o.mailboxSecrets(secrets); err == nil {
				err = m.Check()
			}
			if err != nil {
				return misuse(fmt.Errorf("mailbox add: %w", err))
			}
			return o.call(ctx, http.MethodPost, "mailboxes", m, &struct{}{})
		})
	cmd.Long = `Register a mailbox, or replace one of the same id.

The password and the shared key are the first two lines of --secrets, or of standard
input: no process list, shell history or log shows them. Blanks around them do not count.`
	flags := cmd.Flags()
	flags.StringVar(&m.ODS, "ods", "", "code of the organisation that it belongs to")
	flags.BoolVar(&m.Renamed, "renamed", false, "the organisation has another code now; a mailbox is never given to another one")
	flags.StringVar(&m.Name, "name", "", "name, as look-ups show it")
	flags.StringVar(&m.Organisation, "organisation", "", "code of the organisation above that")
	flags.StringVar(&m.BillingEntity, "billing-entity", "", "who pays for it")
	flags.StringSliceVar(&m.Receives, "receives", nil, "workflows under which it is looked up; * is any")
	flags.StringSliceVar(&m.Sends, "sends", nil, "workflows that it may send, with --strict")
	flags.BoolVar(&m.Strict, "strict", false, "send and receive only the workflows listed")
	flags.BoolVar(&m.Service, "service", false, "a service of the cluster reads it")
	flags.StringVar(&secrets, "secrets", "", "file of the password and the shared key, a line each; empty is standard input")
	_ = cmd.MarkFlagRequired("ods") // fails only for an undefined flag
	return cmd
}

// mailboxSecrets reads the password and the shared key.
func (p *program) mailboxSecrets(file string) (password, sharedKey string, err error) {
	var text []byte
	if file != "" {
		text, err = textfile.Read(file)
	} else if text, err = textfile.ReadAll(p.stdin); err != nil {
		err = fmt.Errorf("standard input %w", err)
	}
	if err != nil {
		return "", "", err
	}
	lines := textfile.Lines(text)
	if len(lines) < 2 || lines[0] == "" || lines[1] == "" {
		return "", "", errors.New("the first line is to be the password, the second the shared key")
	}
	return lines[0], lines[1], nil
}

func (o *operator) listMailboxes(ctx context.Context) error {
	behind := url.Values{}
	for {
		var page struct {
			Mailboxes []api.MailboxAddress `json:"mailboxes"`
		}
		if err := o.call(ctx, http.MethodGet, "mailboxes?"+behind.Encode(), nil, &page); err != nil {
			return err
		}
		if len(page.Mailboxes) == 0 {
			return nil
		}
		for _, m := range page.Mailboxes {
			line := strings.Join([]string{m.ODS, m.ID, m.Name, strings.Join(m.Receives, ",")}, "\t")
			if _, err := fmt.Fprintln(o.stdout, strings.TrimRight(line, "\t")); err != nil {
				return err
			}
			behind.Set("ods", m.ODS)
			behind.Set("id", m.ID)
		}
	}
}
