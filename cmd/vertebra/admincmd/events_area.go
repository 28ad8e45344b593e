package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"vertebra/api/server/delivery"
	"vertebra/api/services/events"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/areafile"
	"vertebra/cmd/vertebra/cli"
)

const areaHelp = `Set the areas in which postcodes and practices lie. Subscriptions by local authority or commissioning group
receive events only for the postcodes and practices that are set here.

With FILE, or - for standard input, the command loads a CSV table: the ONS or NHS Postcode Directory, or a table with
the column "postcode" or "practice" and any of "authority", "ccg" and "country". Postcodes that the file does not list
keep their areas. If a row is malformed, nothing is loaded.

Without FILE, the command sets one postcode or practice, and prints the result. Only the codes that the flags name
change, and an empty value clears one. If no flag names a code, the command removes the entry.`

func areaCommand(o *adminapi.Operator) *cobra.Command {
	var set settings
	var postcode, practice string
	run := func(ctx context.Context, args []string) error {
		fields := set.given()
		removes := len(fields) == 0
		if len(args) > 0 {
			if postcode != "" || practice != "" || !removes {
				return cli.UsageError(errors.New("events area: give either a file or flags for one postcode or practice"))
			}
			return loadAreas(ctx, o, args[0])
		}
		fields["postcode"], fields["practice"] = postcode, practice
		if removes {
			return unregister(ctx, o, "events/area", fields)
		}
		return register(ctx, o, "events/area", fields)
	}
	const short = "Load a postcode file, or set the area of one postcode or practice"
	cmd := cli.Command("area [FILE]", short, cobra.MaximumNArgs(1), run)
	cmd.Long = areaHelp
	cmd.Flags().StringVar(&postcode, "postcode", "", "postcode, district or sector (\"LS1 6\", with its space)")
	cmd.Flags().StringVar(&practice, "practice", "", "code of a practice")
	set = newSettings(cmd.Flags())
	set.text("authority", "authority", "code of the local authority")
	set.text("ccg", "ccg", "code of the commissioning group")
	set.text("country", "country", "code of the country")
	return cmd
}

// loadAreas reads a whole file and then sends it in parts. Each part is idempotent, so a load that was interrupted is
// completed by running the command again.
func loadAreas(ctx context.Context, o *adminapi.Operator, path string) error {
	file, err := readAreas(path, o.Stdin)
	if err != nil {
		return err
	}
	client, err := o.Dial(adminapi.ServicesPrefix)
	if err != nil {
		return err
	}
	defer client.Close()
	var requests []delivery.Request
	for sectors := range slices.Chunk(file.Sectors, events.MaxSectors) {
		requests = append(requests, delivery.Request{Sectors: sectors})
	}
	requests = append(requests, file.Entries...)
	for i, r := range requests {
		if err := client.Call(ctx, http.MethodPost, "events/area", r, &delivery.Response{}); err != nil {
			return fmt.Errorf("%s: %d of %d parts were loaded; it is safe to load the file again: %w", path, i, len(requests), err)
		}
	}
	_, err = fmt.Fprintf(o.Stdout, "loaded %d postcodes and %d other entries; skipped %d rows without an area\n",
		file.Postcodes, len(file.Entries), file.Skipped)
	return err
}

func readAreas(path string, stdin io.Reader) (*areafile.File, error) {
	in := stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	file, err := areafile.Read(in)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return file, nil
}
