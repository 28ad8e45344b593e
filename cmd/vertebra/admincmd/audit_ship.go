package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"

	"github.com/spf13/cobra"

	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/auditdir"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

func auditShipCommand(o *adminapi.Operator) *cobra.Command {
	var data string
	var source cli.KeySource
	cmd := cli.Command("ship", "Copy the rest of a former node's audit log into the cluster", cobra.NoArgs,
		func(ctx context.Context, _ []string) error {
			if data == "" {
				return cli.UsageError(errors.New("audit ship: --data is required"))
			}
			keys, err := source.Open(ctx)
			if err != nil {
				return cli.UsageError(err)
			}
			disk, dir := storage.OSFS(), filepath.Join(data, auditdir.Name)
			if err := checkDecryptable(disk, keys, dir); err != nil {
				return err
			}
			if keys != nil {
				disk = sealed.New(disk, keys, sealed.Options{AllowUnencrypted: true}) // some files may not be encrypted yet
			}
			return shipAudit(ctx, o, disk, dir)
		})
	cmd.Long = `Copy the entries that the cluster at --admin lacks from the audit log in a data directory.

Use it for a node that has been removed, or that a restore or a recovery has left behind. A node
that is still a member ships its own log when it starts. The command changes nothing in the
directory, and is safe to repeat.`
	cmd.Flags().StringVar(&data, "data", "", "data directory of the former node")
	source.Flags(cmd.Flags())
	return cmd
}

// shipAudit uploads the files of the log in dir that the cluster may need.
func shipAudit(ctx context.Context, o *adminapi.Operator, disk storage.FS, dir string) error {
	stored, err := audit.Inspect(auditdir.FS{FS: disk}, dir)
	if err != nil {
		return cli.UsageError(err)
	}
	client, err := o.Dial(adminapi.ServicesPrefix)
	if err != nil {
		return err
	}
	defer client.Close()
	var anchor archive.Anchor
	err = client.Call(ctx, http.MethodPost, "accesses/log", map[string]string{"log": stored.Name}, &anchor)
	if failed, ok := errors.AsType[*adminapi.CallError](err); ok && failed.Status == http.StatusNotFound {
		err = nil // the cluster has none of its entries
	}
	if err != nil {
		return err
	}
	upload, room := adminapi.AuditUpload{Files: map[string][]byte{}}, int64(adminapi.MaxShippedBytes)
	for _, name := range stored.FilesToShip(anchor.KnownShipped()) {
		file, err := disk.Open(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		content, err := io.ReadAll(io.LimitReader(file, room+1))
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
		if room -= int64(len(content)); room < 0 {
			return fmt.Errorf("audit ship: the cluster lacks over %d MiB of this log: copy %s to damaged/NAME/audit in "+
				"a node's data directory, and restart that node", adminapi.MaxShippedBytes>>20, dir)
		}
		upload.Files[name] = content
	}
	return o.Stream(ctx, "accesses/ship", nil, upload, func(resp *http.Response) error {
		_, err := io.Copy(o.Stdout, resp.Body)
		return err
	})
}
