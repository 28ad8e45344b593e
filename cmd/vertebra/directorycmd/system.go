package directorycmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"vertebra/api/framework/directory"
	"vertebra/api/server/registry"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

const systemsPath = "directory/systems"

// systems holds the commands of "directory system".
type systems struct{ *adminapi.Operator }

func systemCommand(o *adminapi.Operator) *cobra.Command {
	s := systems{o}
	return cli.Group("system", "Register the systems that use the retrieval proxy",
		cli.Command("add FILE", "Register or replace the systems in a JSON list; - reads standard input", cobra.ExactArgs(1), s.add),
		cli.Command("list", "Print all systems as a JSON list", cobra.NoArgs, s.list),
		cli.Command("remove ASID", "Remove a system", cobra.ExactArgs(1), s.remove))
}

func (s systems) add(ctx context.Context, args []string) error {
	in, err := open(args[0], s.Stdin)
	if err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	defer in.close()
	total, err := readSystems(in, func(directory.System) error { return nil })
	if err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	client, err := s.Dial(adminapi.ServicesPrefix)
	if err != nil {
		return err
	}
	defer client.Close()
	sent, err := readSystems(in, func(system directory.System) error {
		return client.Call(ctx, http.MethodPost, systemsPath, system, &struct{}{})
	})
	if err != nil {
		return fmt.Errorf("%s: stopped after %d of %d systems: %w", args[0], sent, total, adminapi.Usage(err))
	}
	_, err = fmt.Fprintf(s.Stdout, "%s: %d registered\n", args[0], sent)
	return err
}

// list also prints the ASIDs of "vertebra access org add", as systems without interactions.
func (s systems) list(ctx context.Context, _ []string) error {
	client, err := s.Dial(adminapi.ServicesPrefix)
	if err != nil {
		return err
	}
	defer client.Close()
	var registered registry.Registrations
	if err := client.Call(ctx, http.MethodGet, "registrations", nil, &registered); err != nil {
		return err
	}
	byASID := map[string]directory.System{}
	for _, o := range registered.Organisations {
		for _, asid := range o.ASIDs {
			byASID[asid] = directory.System{ASID: asid, ODS: o.ODS}
		}
	}
	for after, more := "", true; more; {
		var page []directory.System
		if err := client.Call(ctx, http.MethodGet, systemsPath+"?after="+after, nil, &page); err != nil {
			return err
		}
		for _, system := range page {
			byASID[system.ASID], after = system, system.ASID
		}
		more = len(page) > 0
	}
	list := slices.AppendSeq([]directory.System{}, maps.Values(byASID))
	slices.SortFunc(list, func(a, b directory.System) int { return cmp.Compare(a.ASID, b.ASID) })
	encoder := json.NewEncoder(s.Stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(list)
}

func (s systems) remove(ctx context.Context, args []string) error {
	return s.Call(ctx, http.MethodDelete, systemsPath+"?asid="+url.QueryEscape(args[0]), nil, &struct{}{})
}
