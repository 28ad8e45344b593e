package admincmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"vertebra/api/services/mailboxes"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/textfile"
)

// MailboxCommand returns the mailbox command.
func MailboxCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	cmd := cli.Group("mailbox", "Register, list and remove message exchange mailboxes", mailboxAddCommand(o),
		cli.Command("list", "List the registered mailboxes by organisation, without their secrets", cobra.NoArgs, func(ctx context.Context, _ []string) error {
			return listMailboxes(o, ctx)
		}),
		cli.Command("remove ID", "Remove a mailbox; only its organisation can have the ID again", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
			return o.Call(ctx, http.MethodDelete, "mailboxes?id="+url.QueryEscape(args[0]), nil, &struct{}{})
		}))
	o.Flags(cmd.PersistentFlags())
	return cmd
}

func mailboxAddCommand(o *adminapi.Operator) *cobra.Command {
	var m mailboxes.Mailbox
	var secrets string
	cmd := cli.Command("add ID --ods CODE", "Register or replace a mailbox; reads its password and shared key from a file or standard input",
		cobra.ExactArgs(1), func(ctx context.Context, args []string) (err error) {
			m.ID = args[0]
			if m.Password, m.SharedKey, err = mailboxSecrets(o.Program, secrets); err == nil {
				err = m.Check()
			}
			if err != nil {
				return cli.UsageError(fmt.Errorf("mailbox add: %w", err))
			}
			return o.Call(ctx, http.MethodPost, "mailboxes", m, &struct{}{})
		})
	cmd.Long = `Register a mailbox, or replace the one with the same ID.

The password and the shared key are read from the first two lines of --secrets or standard
input, to keep them out of process lists, shell history and logs. Surrounding white space is
ignored.`
	flags := cmd.Flags()
	flags.StringVar(&m.ODS, "ods", "", "ODS code of the organisation that owns the mailbox")
	flags.BoolVar(&m.Renamed, "renamed", false, "confirm that the owner's ODS code has changed; a mailbox must never change owner")
	flags.StringVar(&m.Name, "name", "", "display name in directory lookups")
	flags.StringVar(&m.Organisation, "organisation", "", "code of the parent organisation")
	flags.StringVar(&m.BillingEntity, "billing-entity", "", "entity that is billed for the mailbox")
	flags.StringSliceVar(&m.Receives, "receives", nil, "workflows that the mailbox is listed as receiving; * means all")
	flags.StringSliceVar(&m.Sends, "sends", nil, "workflows that the mailbox may send to a built-in service, or with --strict to any mailbox; * means all")
	flags.BoolVar(&m.Strict, "strict", false, "send and receive only the workflows listed")
	flags.BoolVar(&m.Service, "service", false, "the mailbox is read by a built-in service")
	flags.StringVar(&secrets, "secrets", "", "file with the password and the shared key on separate lines (default standard input)")
	_ = cmd.MarkFlagRequired("ods") // fails only for an undefined flag
	return cmd
}

// mailboxSecrets reads the password and the shared key.
func mailboxSecrets(p *cli.Program, file string) (password, sharedKey string, err error) {
	var text []byte
	if file != "" {
		text, err = textfile.Read(file)
	} else if text, err = textfile.ReadAll(p.Stdin); err != nil {
		err = fmt.Errorf("standard input %w", err)
	}
	if err != nil {
		return "", "", err
	}
	lines := textfile.Lines(text)
	if len(lines) < 2 || lines[0] == "" || lines[1] == "" {
		return "", "", errors.New("the first line must be the password and the second the shared key")
	}
	return lines[0], lines[1], nil
}

func listMailboxes(o *adminapi.Operator, ctx context.Context) error {
	behind := url.Values{}
	for {
		var page struct {
			Mailboxes []mailboxes.Address `json:"mailboxes"`
		}
		if err := o.Call(ctx, http.MethodGet, "mailboxes?"+behind.Encode(), nil, &page); err != nil {
			return err
		}
		if len(page.Mailboxes) == 0 {
			return nil
		}
		for _, m := range page.Mailboxes {
			line := strings.Join([]string{m.ODS, m.ID, m.Name, strings.Join(m.Receives, ",")}, "\t")
			if _, err := fmt.Fprintln(o.Stdout, strings.TrimRight(line, "\t")); err != nil {
				return err
			}
			behind.Set("ods", m.ODS)
			behind.Set("id", m.ID)
		}
	}
}
