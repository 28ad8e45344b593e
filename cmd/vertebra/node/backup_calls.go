package node

import (
	"context"
	"errors"
	"io"
	"net/url"

	"vertebra/api/framework/service"
	"vertebra/cluster/backup"
	"vertebra/cluster/base"
	"vertebra/cmd/vertebra/adminapi"
)

// backupCalls returns the admin routes for backups. They are audited, because a backup copies every patient's data.
//
//	GET  /admin/v1/backup            a backup.Report, which may be stale without ?current
//	POST /admin/v1/backup/create     {"archive", "full", "rate"}
//	POST /admin/v1/backup/cancel     {}
//	POST /admin/v1/backup/schedule   {"archive", "every", "keep", "rate", "verifyEvery", "appendOnly"}, or null
//	POST /admin/v1/backup/expired    a schedule; returns {"expired"}, the number of backups that it would delete
func backupCalls(backups *backup.Service) []service.AdminCall {
	call := func(pattern string, do func(context.Context, io.Reader) (any, error)) service.AdminCall {
		return service.AdminCall{Pattern: pattern, MaxBodyBytes: adminapi.MaxClusterBytes, Handle: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
			resp, err := do(ctx, body)
			if refused, ok := errors.AsType[*base.RefusedError](err); ok {
				return nil, &service.BadOperationError{Reason: refused.Reason}
			}
			return resp, err
		}}
	}
	report := func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
		if query.Has("current") {
			return backups.CurrentReport(ctx)
		}
		return backups.Report(ctx)
	}
	return []service.AdminCall{
		{Pattern: "GET /admin/v1/backup", MaxBodyBytes: adminapi.MaxClusterBytes, Handle: report},
		call("POST /admin/v1/backup/create", func(ctx context.Context, body io.Reader) (_ any, err error) {
			var job backup.Job
			if err := service.DecodeOperation(body, &job); err != nil {
				return nil, err
			}
			if job, err = backups.Create(ctx, job); err == nil {
				service.AdminAudit(ctx).SetTarget(job.Archive)
			}
			return job, err
		}),
		call("POST /admin/v1/backup/cancel", func(ctx context.Context, _ io.Reader) (any, error) {
			id, err := backups.Cancel(ctx)
			service.AdminAudit(ctx).SetTarget(id)
			return backup.Job{ID: id}, err
		}),
		call("POST /admin/v1/backup/schedule", func(ctx context.Context, body io.Reader) (_ any, err error) {
			var schedule *backup.Schedule
			if err := service.DecodeOperation(body, &schedule); err != nil {
				return nil, err
			}
			if schedule == nil {
				service.AdminAudit(ctx).SetTarget("off")
			}
			if err = backups.SetSchedule(ctx, schedule); err == nil && schedule != nil {
				service.AdminAudit(ctx).SetTarget(schedule.Archive)
			}
			return schedule, err
		}),
		call("POST /admin/v1/backup/expired", func(ctx context.Context, body io.Reader) (any, error) {
			var schedule backup.Schedule
			if err := service.DecodeOperation(body, &schedule); err != nil {
				return nil, err
			}
			count, err := backups.CountExpired(ctx, schedule)
			return adminapi.ExpiredBackups{Count: count}, err
		}),
	}
}
