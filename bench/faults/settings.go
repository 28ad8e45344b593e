package faults

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Pacing holds the settings that limit a node's background work.
type Pacing struct {
	// CopyRate is in MiB a second; 0 means the default.
	CopyRate int `json:"copy_rate,omitempty"`
	// BulkShare is a part of the cores; 0 means the default.
	BulkShare float64 `json:"bulk_share,omitempty"`
}

func (l *Lab) settingsPath() string { return filepath.Join(l.Dir, "settings.yaml") }

// writeSettings replaces the file with the settings that all nodes reload.
func (l *Lab) writeSettings(p Pacing) error {
	var text []byte
	if p.CopyRate > 0 {
		text = fmt.Appendf(text, "copy-rate: %d\n", p.CopyRate)
	}
	if p.BulkShare > 0 {
		text = fmt.Appendf(text, "bulk-share: %v\n", p.BulkShare)
	}
	return os.WriteFile(l.settingsPath(), text, 0o600)
}

// SetPacing changes the settings of all nodes, which must be running. It needs Config.CopyRate.
func (l *Lab) SetPacing(ctx context.Context, p Pacing) error {
	if err := l.writeSettings(p); err != nil {
		return err
	}
	var admins []string
	for _, n := range l.Nodes {
		admins = append(admins, n.Admin)
	}
	reload := exec.CommandContext(ctx, l.Nodes[0].Binary, "cluster", "reload", "--admin", strings.Join(admins, ","))
	if out, err := reload.CombinedOutput(); err != nil {
		return fmt.Errorf("faults: reloading the settings: %w: %s", err, out)
	}
	return nil
}
