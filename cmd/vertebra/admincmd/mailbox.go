package admincmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"
	"golang.org/x/term"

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

const mailboxAddHelp = `Register a mailbox, or update the one with the same ID.
A new mailbox needs --ods and its secrets.

` + keepsOthersHelp + `

The password and the shared key are read from the first two lines of --secrets, to keep them out of
process lists, shell history and logs. Surrounding white space is ignored. --secrets - reads
standard input.

Only --secrets replaces the secrets of an existing mailbox. Without it, a command that has --ods
reads the secrets of a new mailbox from standard input, unless that is a terminal, and fails if the
mailbox exists with other secrets. A command with neither flag does not read standard input.`

func mailboxAddCommand(o *adminapi.Operator) *cobra.Command {
	var set settings
	var secrets string
	run := func(ctx context.Context, args []string) error {
		fields := set.given()
		fields["mailbox_id"] = args[0]
		// Only a command that names the owner can create a mailbox. Any other leaves standard input to its caller,
		// which may be a shell loop that reads IDs from it.
		if _, mayCreate := fields["ods_code"]; mayCreate || secrets != "" {
			password, sharedKey, err := mailboxSecrets(o.Program, secrets)
			if err != nil {
				return cli.UsageError(fmt.Errorf("mailbox add: %w", err))
			}
			if password != "" {
				fields["password"], fields["shared_key"], fields["keep_secrets"] = password, sharedKey, secrets == ""
			}
		}
		var result json.RawMessage
		if err := registerInto(ctx, o, "mailboxes", fields, &result); err != nil {
			return err
		}
		if gjson.GetBytes(result, "secrets_replaced").Bool() {
			fmt.Fprintf(o.Stderr, "vertebra: replaced the password and the shared key of %s\n", args[0])
		} else if fields["password"] == nil && hasPipedInput(o.Program) {
			fmt.Fprintf(o.Stderr, "vertebra: %s keeps its secrets; only --secrets replaces them\n", args[0])
		}
		return nil
	}
	const short = "Register or update a mailbox; reads its password and shared key from a file or standard input"
	cmd := cli.Command("add ID", short, cobra.ExactArgs(1), run)
	cmd.Long = mailboxAddHelp
	set = newSettings(cmd.Flags())
	set.text("ods", "ods_code", "ODS code of the organisation that owns the mailbox")
	set.toggle("renamed", "renamed", "confirm that the owner's ODS code has changed; a mailbox must never change owner")
	set.text("name", "mailbox_name", "display name in directory lookups")
	set.text("organisation", "org_code", "code of the parent organisation")
	set.text("billing-entity", "billing_entity", "entity that is billed for the mailbox")
	set.list("receives", "receives", "workflows that the mailbox is listed as receiving; * means all")
	set.list("sends", "sends",
		"workflows that the mailbox may send to a built-in service, or with --strict to any mailbox; * means all")
	set.toggle("strict", "strict", "send and receive only the workflows listed")
	set.toggle("service", "service", "the mailbox is read by a built-in service")
	cmd.Flags().StringVar(&secrets, "secrets", "",
		"file with the password and the shared key on separate lines, or - for standard input")
	return cmd
}

// hasPipedInput reports whether standard input is a pipe or a file, in which an operator may have supplied secrets.
func hasPipedInput(p *cli.Program) bool {
	in, ok := p.Stdin.(*os.File)
	if !ok {
		return false
	}
	info, err := in.Stat()
	if err != nil {
		return false
	}
	return info.Mode()&os.ModeCharDevice == 0
}

// mailboxSecrets reads the password and the shared key from a file, or from standard input if that is "-" or "". In the
// last case they are optional, and both are empty if the operator has supplied none.
func mailboxSecrets(p *cli.Program, file string) (password, sharedKey string, err error) {
	optional := file == ""
	if in, ok := p.Stdin.(*os.File); ok && optional && term.IsTerminal(int(in.Fd())) {
		return "", "", nil
	}
	var text []byte
	if file != "" && file != "-" {
		text, err = textfile.Read(file)
	} else if text, err = textfile.ReadAll(p.Stdin); err != nil {
		err = fmt.Errorf("standard input %w", err)
	}
	if err != nil {
		return "", "", err
	}
	if optional && len(text) == 0 {
		return "", "", nil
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
