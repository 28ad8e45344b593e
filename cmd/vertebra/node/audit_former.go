package node

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/url"
	"path/filepath"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/auditdir"
	"vertebra/consensus/pacing"
	"vertebra/storage"
)

// formerLogs ships the audit logs of identities that have left the cluster.
type formerLogs struct {
	cluster backend.Cluster
	// current is the node's own log.
	current *audit.Log
	objects *archive.Objects
	log     *slog.Logger
}

func (f formerLogs) ship(ctx context.Context, disk storage.FS, dir string) (name string, err error) {
	o := audit.Options{FS: auditdir.FS{FS: disk}, Dir: dir, Random: rand.Reader, Now: time.Now, Logger: f.log}
	return archive.ShipFormer(ctx, f.cluster, o, f.current.Retention(), f.objects)
}

// shipSetAside ships the logs that a recovery or a repair has moved into the data directory's damaged folder.
func (f formerLogs) shipSetAside(ctx context.Context, disk storage.FS, data string) {
	damaged := filepath.Join(data, "damaged")
	folders, _ := disk.List(damaged) // usually absent
	for _, folder := range folders {
		dir := filepath.Join(damaged, folder, auditdir.Name)
		if folder == auditdir.Name {
			dir = filepath.Join(damaged, auditdir.Name)
		}
		if info, err := disk.Stat(dir); err != nil || !info.IsDir() {
			continue
		}
		name, err := f.ship(ctx, disk, dir)
		// After a repair, the former identity is a member until the new one has replaced it.
		for isTemporary(err) && pacing.Sleep(ctx, time.Second) {
			name, err = f.ship(ctx, disk, dir)
		}
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, audit.ErrNoLog), errors.Is(err, fs.ErrNotExist):
		case err != nil:
			f.log.Error("cannot ship a former audit log: keep its directory", "directory", dir, "error", err)
		default:
			f.log.Info("shipped a former audit log", "log", name, "directory", dir)
		}
	}
}

func isTemporary(err error) bool {
	return errors.Is(err, archive.ErrMemberLog) || service.Is[*base.RetryError](err)
}

// calls returns the admin endpoint that ships an uploaded log, unless audit logging is disabled.
//
//	POST /admin/v1/accesses/ship AuditUpload
func (a *auditLogger) calls() []service.AdminCall {
	if a == nil {
		return nil
	}
	handle := func(_ context.Context, _ url.Values, body io.Reader) (any, error) {
		var upload adminapi.AuditUpload
		if err := json.NewDecoder(body).Decode(&upload); err != nil {
			return nil, fhir.GenericError(400, "invalid", "the body is not an audit log of at most 256 MiB")
		}
		// A stream has no deadline.
		return service.Stream{ContentType: "text/plain", Write: func(ctx context.Context, out io.Writer) error {
			name, err := a.former.shipUpload(ctx, upload)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(out, "the cluster has every entry of the log %s\n", name)
			return err
		}}, nil
	}
	const encodedBytes = adminapi.MaxShippedBytes * 3 / 2
	return []service.AdminCall{{Pattern: "POST /admin/v1/accesses/ship", MaxBodyBytes: encodedBytes, Handle: handle}}
}

func (f formerLogs) shipUpload(ctx context.Context, upload adminapi.AuditUpload) (name string, err error) {
	const dir = "/" + auditdir.Name
	disk := storage.NewMemFS()
	if err := disk.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	for name, content := range upload.Files {
		file, err := auditdir.FS{FS: disk}.Create(disk.PathJoin(dir, disk.PathBase(name)))
		if err != nil {
			return "", err
		}
		_, err = file.Write(content)
		if err := errors.Join(err, file.Close()); err != nil {
			return "", err
		}
	}
	name, err = f.ship(ctx, disk, dir)
	switch {
	case errors.Is(err, archive.ErrMemberLog):
		return name, fhir.GenericError(409, "conflict", err.Error())
	case errors.Is(err, audit.ErrCorrupt), errors.Is(err, audit.ErrNoLog):
		return name, fhir.GenericError(400, "invalid", "the log is from another cluster, or its file node.key is damaged")
	}
	return name, err
}
