package adminapi

import (
	"strings"
	"time"

	"vertebra/cluster/placement"
)

// ExpiredBackups is the number of backups that a retention period would delete.
type ExpiredBackups struct {
	Count int `json:"expired"`
}

// Limits of the admin API.
const (
	// MaxClusterBytes limits the size of an admin request body.
	MaxClusterBytes = 4 << 10
	// ClusterCallTimeout applies to every request except the replica comparison, which has no time limit.
	ClusterCallTimeout = 30 * time.Second
	// MaxDiffer limits the number of differences in one comparison result.
	MaxDiffer = 100
)

// CallDone is the response to a request that returns only a confirmation.
type CallDone struct {
	Done string `json:"done"`
	// Warnings names each data centre whose loss will stop a shard once the change is complete.
	Warnings []string `json:"warnings,omitempty"`
}

// MoveStarted is the response to a request for a move.
type MoveStarted struct {
	placement.Move
	// Warnings is as in CallDone.
	Warnings []string `json:"warnings,omitempty"`
}

// QuorumLosses describes the shards that would lose their quorum without node, or returns "" if there are none.
func QuorumLosses(status placement.Status, node string) string {
	var lines []string
	for _, loss := range status.Losses(node) {
		if loss.Stops {
			lines = append(lines, loss.String())
		}
	}
	return strings.Join(lines, "\n")
}

// Machine-readable error codes.
const (
	CodeBad         = "bad-request"
	CodeForbidden   = "forbidden"
	CodeNoNode      = "no-such-node"
	CodeNoShard     = "no-such-shard"
	CodeRefused     = "refused"
	CodeStopsShards = "stops-shards"
	CodeUnavailable = "unavailable"
	CodeUnknown     = "outcome-unknown"
)

// CallError is an error response of the admin API.
type CallError struct {
	Status int    `json:"-"`
	Code   string `json:"code"`
	Text   string `json:"error"`
}

// Error implements error.
func (e *CallError) Error() string { return e.Text }

// ComparisonLine is one JSON line in the response to a comparison. The final line has only End set, plus Error if the
// comparison stopped early.
type ComparisonLine struct {
	Shard    placement.ShardID  `json:"shard"`
	At       uint64             `json:"at,omitempty"`
	Slots    int                `json:"slots"`
	Replicas []placement.Server `json:"replicas,omitempty"`
	Differ   []string           `json:"differ,omitempty"`
	Error    string             `json:"error,omitempty"`
	End      bool               `json:"end,omitempty"`
}

// CentreRequest is the body of the requests under /cluster/v1/dcs.
type CentreRequest struct {
	ReadOnly bool `json:"readOnly,omitempty"`
}

// MaintenanceRequest is the body of POST /cluster/v1/maintenance.
type MaintenanceRequest struct {
	// Duration is the length of the window from now, such as "2h". "0s" closes the window.
	Duration string `json:"duration"`
}

// ReplicasRequest is the body of POST /cluster/v1/replicas.
type ReplicasRequest struct {
	Replicas int  `json:"replicas"`
	Force    bool `json:"force"`
}

// AutoSplitRequest is the body of POST /cluster/v1/auto-split.
type AutoSplitRequest struct {
	On bool `json:"on"`
}

// MergeRequest is the body of POST /cluster/v1/shards/{id}/merge.
type MergeRequest struct {
	With *placement.ShardID `json:"with"`
}

// ReloadResult is the result of reloading a node's settings and keys.
type ReloadResult struct {
	Node string `json:"node"`
	// Changed lists the applied changes, each as "name: old -> new".
	Changed []string `json:"changed,omitempty"`
	// Restart names the changed settings that require a restart. Their values are omitted because they may be secret.
	Restart []string `json:"restart,omitempty"`
	// Errors describes the settings or keys that failed to reload.
	Errors []string `json:"errors,omitempty"`
}

// MaxShippedBytes limits the files of one AuditUpload, which a node holds in memory.
const MaxShippedBytes = 256 << 20

// AuditUpload holds the files of a former node's audit log, by name.
type AuditUpload struct {
	Files map[string][]byte `json:"files"`
}
