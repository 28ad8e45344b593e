package admincmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"vertebra/api/fhir"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// HistoryCommand returns the history command.
func HistoryCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	cmd := cli.Command("history", "Print every retained version of a patient's record; reads the NHS number from standard input", cobra.NoArgs,
		func(ctx context.Context, _ []string) error {
			number, err := o.ReadLine(100)
			if err != nil {
				return fmt.Errorf("history: standard input: %w", err)
			}
			if read, ok := fhir.ReadNumber(number); ok {
				number = string(read)
			}
			err = o.Stream(ctx, "history", nil, map[string]string{"nhsNumber": number}, func(resp *http.Response) error {
				out := bufio.NewWriterSize(o.Stdout, 64<<10)
				return errors.Join(indentBundle(out, resp.Body), out.Flush())
			})
			if err != nil {
				return fmt.Errorf("history: %w", err)
			}
			return nil
		})
	cmd.Long = `Print every retained version of a patient's record, newest first, as a FHIR Bundle.

The NHS number is read from standard input, to keep it out of process lists and shell history.
The output is not redacted, and is available only through the admin port.`
	o.Flags(cmd.Flags())
	return cmd
}

// indentBundle formats a Bundle like json.Indent, holding only one entry in memory at a time. It returns an error if
// the Bundle is truncated.
func indentBundle(out io.Writer, in io.Reader) error {
	d := json.NewDecoder(in)
	if err := expect(d, json.Delim('{')); err != nil {
		return err
	}
	print := func(before, indent string) error {
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return notBundle(err)
		}
		pretty := bytes.NewBufferString(before)
		_ = json.Indent(pretty, value, indent, "  ") // the decoder has validated it
		_, err := out.Write(pretty.Bytes())
		return err
	}
	before := "{\n  "
	for ; d.More(); before = ",\n  " {
		name, err := d.Token()
		if err != nil {
			return notBundle(err)
		}
		before = fmt.Sprintf("%s%q: ", before, name)
		if name != "entry" {
			if err := print(before, "  "); err != nil {
				return err
			}
			continue
		}
		if err := expect(d, json.Delim('[')); err != nil {
			return err
		}
		for before += "[\n    "; d.More(); before = ",\n    " {
			if err := print(before, "    "); err != nil {
				return err
			}
		}
		if err := expect(d, json.Delim(']')); err != nil {
			return err
		}
		if _, err := io.WriteString(out, "\n  ]"); err != nil {
			return err
		}
	}
	if err := expect(d, json.Delim('}')); err != nil {
		return err
	}
	_, err := io.WriteString(out, "\n}\n")
	return err
}

func expect(d *json.Decoder, want json.Token) error {
	if got, err := d.Token(); err != nil || got != want {
		return notBundle(err)
	}
	return nil
}

func notBundle(err error) error {
	return fmt.Errorf("the response is cut off or is not a Bundle: %w", cmp.Or(err, io.ErrUnexpectedEOF))
}
