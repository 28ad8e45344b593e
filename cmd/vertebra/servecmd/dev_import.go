package servecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"

	"vertebra/api"
	"vertebra/api/load"
	"vertebra/bench/history"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/recovery"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/importer"
	"vertebra/cmd/vertebra/loadcmd"
	"vertebra/cmd/vertebra/machine"
	"vertebra/cmd/vertebra/node"
)

// importedMarkerFile becomes syntheticMarkerFile once an imported sandbox has its fixtures.
const importedMarkerFile = "imported"

// adoptImported loads the past accesses to any imported patients, which an import leaves out, and marks the patients as
// loaded.
func adoptImported(ctx context.Context, p *node.Runner, s node.Settings, into loadcmd.Settings) error {
	marker := filepath.Join(s.Data, importedMarkerFile)
	if _, err := os.Stat(marker); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if s.Years > 0 {
		accesses, stop := generate(syntheticLines(ctx, &p.Program, s, 0, history.Population.WriteAccesses))
		defer stop()
		source := loadcmd.Source{Reader: accesses, Name: "invented accesses", Size: -1}
		if err := fill(ctx, p, source, into, io.Discard); err != nil {
			return err
		}
	}
	return os.Rename(marker, filepath.Join(s.Data, syntheticMarkerFile))
}

// importSynthetic restores an import of the synthetic patients into the node's data directory, unless that has data.
func importSynthetic(ctx context.Context, p *cli.Program, s node.Settings) (err error) {
	if entries, _ := os.ReadDir(s.Data); len(entries) > 0 || s.Patients == 0 { // the restore reports an error
		return nil
	}
	dir, err := os.MkdirTemp("", "vertebra-import-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	keys, err := cli.KeySource{File: s.EncryptionKeyFile, Command: s.EncryptionKeyCommand}.Open(ctx)
	if err != nil {
		return err
	}
	a, err := archive.Open(dir, keys)
	if err != nil {
		return err
	}
	memory, _ := machine.ParseMemory(s.Memory) // validated with the settings
	budget := machine.NewBudget(memory)
	budget.LimitGarbage()
	people, stop := generate(syntheticLines(ctx, p, s, 0, history.Population.WriteStored))
	defer stop()
	report := func(_ int, line load.BadLine) {
		fmt.Fprintf(p.Stderr, "synthetic patients:%d: %s\n", line.Line, line.Reason)
	}
	summary, err := importer.Run(ctx, importer.Options{
		Services: api.Offline{},
		Inputs: []importer.Input{{
			Records: func(offset int64) iter.Seq2[load.Record, error] { return load.Scan(people, load.Options{}, offset) },
		}},
		Patients: int64(s.Patients),
		Archive:  a, Shards: s.Shards, Replicas: s.Replicas,
		Dir: dir, Keys: keys, Memory: budget.Total,
		OnStart: func(bool) error { return nil },
		OnBad:   report, OnWarning: report, OnProgress: loadcmd.ImportProgress(p.Stderr),
	})
	if err != nil {
		return err
	}
	// An interrupt lets the restore finish, because it could not be resumed without the archive.
	err = recovery.Restore(context.WithoutCancel(ctx), recovery.RestoreOptions{
		Archive: a, Moment: archive.Moment{Backup: summary.Backup, Cut: summary.Backup.Cut},
		Dir: s.Data, Keys: keys, NodeID: s.NodeID, DataCentre: s.DataCentre, Unused: true,
	})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(s.Data, importedMarkerFile), fmt.Appendln(nil, s.Patients, s.Seed), 0o600)
}
