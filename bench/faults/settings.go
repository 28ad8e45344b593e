package faults

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func (l *Lab) settingsPath() string { return filepath.Join(l.Dir, "settings.yaml") }

// writeSettings replaces the file with the settings that all nodes reload.
func (l *Lab) writeSettings(copyRate int) error {
	return os.WriteFile(l.settingsPath(), fmt.Appendf(nil, "copy-rate: %d\n", copyRate), 0o600)
}

// SetCopyRate changes the copy-rate of all nodes, which must be running. It needs Config.CopyRate.
func (l *Lab) SetCopyRate(ctx context.Context, mibPerSecond int) error {
	if err := l.writeSettings(mibPerSecond); err != nil {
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
