package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"time"

	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/textfile"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/wan"
	"vertebra/storage"
)

// Lab holds a node's fault injectors for testing. The zero value injects no faults.
type Lab struct {
	// If set, Network simulates the links to other nodes.
	Network *wan.Network
	// If set, Disk injects faults into the data directory's file system.
	Disk *labdisk.Disk
}

// fs returns the fault-injecting file system, or nil to use the real one.
func (l Lab) fs() storage.FS {
	if l.Disk == nil {
		return nil
	}
	return l.Disk.FS
}

// NewLabNetwork returns a simulated network with the conditions in f.
func NewLabNetwork(f wan.File) *wan.Network { return wan.NewNetwork(f.Conditions, rand.Float64) }

// StartLab applies the --wan and --lab-disk files and watches them until ctx is done. An invalid file is an error at
// startup; later it is logged and ignored.
func StartLab(ctx context.Context, s Settings, log *slog.Logger) (l Lab, err error) {
	if s.WAN != "" {
		log.Warn("LAB ONLY: network fault injection is enabled", "file", s.WAN)
		if l.Network, err = startLabNetwork(ctx, s, log); err != nil {
			return l, &cli.SettingError{Name: "wan", Reason: err.Error()}
		}
	}
	if s.LabDisk != "" {
		log.Warn("LAB ONLY: disk fault injection is enabled", "file", s.LabDisk)
		if l.Disk, err = startLabDisk(ctx, s.LabDisk, log); err != nil {
			return l, &cli.SettingError{Name: "lab-disk", Reason: err.Error()}
		}
	}
	return l, nil
}

func startLabNetwork(ctx context.Context, s Settings, log *slog.Logger) (*wan.Network, error) {
	network := NewLabNetwork(wan.File{})
	read := func() error {
		f, err := ReadWAN(s.WAN)
		if err != nil {
			return err
		}
		if _, ok := f.Nodes[s.NodeID]; !ok {
			return fmt.Errorf("%w: %s does not name this node, %s", wan.ErrFile, s.WAN, s.NodeID)
		}
		for id, place := range f.Nodes {
			network.Locate(place.Peer, id)
			network.Locate(place.Gossip, id)
		}
		network.Change(f.Conditions)
		log.Warn("LAB ONLY: applied network conditions", "links", len(f.Links), "cuts", len(f.Cuts))
		return nil
	}
	return network, follow(ctx, s.WAN, read, log)
}

// ReadWAN reads the --wan file.
func ReadWAN(path string) (wan.File, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return wan.File{}, err
	}
	f, err := wan.ParseFile(text)
	if err != nil {
		return f, fmt.Errorf("%s: %w", path, textfile.Explain(text, err))
	}
	return f, nil
}

func startLabDisk(ctx context.Context, path string, log *slog.Logger) (*labdisk.Disk, error) {
	disk := labdisk.New(nil, nil)
	read := func() error {
		text, err := textfile.Read(path)
		if err != nil {
			return err
		}
		f, err := diskfault.Parse(text)
		if err != nil {
			return fmt.Errorf("%s: %w", path, textfile.Explain(text, err))
		}
		if err := disk.Set(f); err != nil {
			return err
		}
		log.Warn("LAB ONLY: applied disk faults", "fsync_delay", time.Duration(f.FsyncDelay), "write_error", f.WriteError)
		return nil
	}
	return disk, follow(ctx, path, read, log)
}

// follow calls read now and, in the background, whenever the file changes.
func follow(ctx context.Context, path string, read func() error, log *slog.Logger) error {
	before, err := os.Stat(path)
	if err == nil {
		err = read()
	}
	if err != nil {
		return err
	}
	go FollowFile(ctx, path, before, func() {
		if err := read(); err != nil {
			log.Error("LAB ONLY: cannot reload the fault file; keeping the current faults", "file", path, "error", err)
		}
	})
	return nil
}

// followEvery is the polling interval for watched files. Kernel notifications do not work across all mounts.
const followEvery = 100 * time.Millisecond

// FollowFile calls changed whenever the file changes, until ctx is done. The caller must stat last before reading the
// file, so that no change is missed. Writers should replace the file by renaming.
func FollowFile(ctx context.Context, path string, last os.FileInfo, changed func()) {
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		// If the file is missing, its last content stays in effect.
		if now, err := os.Stat(path); err == nil && !sameFile(last, now) {
			last = now
			changed()
		}
	}
}

func sameFile(a, b os.FileInfo) bool {
	return a != nil && b != nil && os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}
