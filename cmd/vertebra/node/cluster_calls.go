package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/server/edge"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/cluster/slowlog"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage/record"
)

// ClusterAPI serves the cluster admin API as JSON over HTTP:
//
//	GET  /cluster/v1/status
//	GET  /cluster/v1/can-stop?node=n1&dc=leeds
//	GET  /cluster/v1/slow-requests?id=UUID&limit=20
//	POST /cluster/v1/explain              {"subject": "..."}
//	POST /cluster/v1/nodes/{id}/add       {}
//	POST /cluster/v1/nodes/{id}/drain     {}
//	POST /cluster/v1/nodes/{id}/remove    {"lost": true, "force": true}
//	POST /cluster/v1/shards/{id}/move     {"from": "n1", "to": "n4"}
//	POST /cluster/v1/shards/{id}/cancel   {}
//	POST /cluster/v1/shards/{id}/transfer {"to": "n2"}
//	POST /cluster/v1/reload               {}   affects only this node
//	POST /cluster/v1/shards/{id}/split    {}
//	POST /cluster/v1/shards/{id}/merge    {"with": 4}
//	POST /cluster/v1/auto-split           {"on": true}
//	POST /cluster/v1/replicas             {"replicas": 5, "force": false}
//	POST /cluster/v1/dcs/{name}/add       {"readOnly": true}
//	POST /cluster/v1/dcs/{name}/drain     {}
//	POST /cluster/v1/dcs/{name}/remove    {}
//	POST /cluster/v1/maintenance          {"duration": "2h"}   "0s" closes the window
//	POST /cluster/v1/finalise             {}
//	POST /cluster/v1/check                {}   streams one JSON line per comparison
//
// Errors have the form {"error", "code"} and status 400, 404, 409 or 503. The subject is sent in the body because
// proxies log paths. The handlers do not authenticate: any client that can connect to the admin port, with a
// certificate if one is required, is authorised.
type ClusterAPI struct {
	log *slog.Logger
	// ready returns the reason why the node is not ready.
	ready func() error
	// operator is nil until a node is attached.
	operator atomic.Pointer[ClusterOperator]
	// Reloader is nil until the node has started.
	Reloader atomic.Pointer[Reloader]
	// audit is nil until the node has started.
	audit atomic.Pointer[auditFunc]
	// comparing prevents concurrent comparisons, each of which reads all data.
	comparing atomic.Bool
}

// auditFunc writes the audit entry of an admin request, as [edge.Edge.AuditOperator] does.
type auditFunc func(r *http.Request, status int, target string) error

// record writes a call and its result to the node's log and the audit log. A call succeeds even without an audit entry,
// because it discloses no patient's record, and an operator needs it to repair a node whose audit log is unwritable.
func (c *ClusterAPI) record(r *http.Request, resp any, failure error) {
	c.log.Info("operator's call", "path", r.URL.Path, "by", edge.OperatorName(r), "error", failure)
	audit := c.audit.Load()
	if audit == nil {
		return
	}
	status, target := http.StatusOK, ""
	if failure != nil {
		status = ToCallError(failure).Status
	} else if done, ok := resp.(adminapi.CallDone); ok {
		target = done.Done
	}
	if err := (*audit)(r, status, target); err != nil {
		c.log.Error("cannot write an operator's call to the audit log", "path", r.URL.Path, "error", err)
	}
}

// Attach starts routing requests to node.
func (c *ClusterAPI) Attach(node ClusterOperator) { c.operator.Store(&node) }

func (c *ClusterAPI) handler() http.Handler {
	mux := http.NewServeMux()
	c.Route(mux)
	return mux
}

// Route registers the handlers of the cluster API on mux.
func (c *ClusterAPI) Route(mux routes) {
	mux.Handle("GET /cluster/v1/status", c.call(func(ctx context.Context, o ClusterOperator, _ *http.Request) (any, error) { return o.Status(ctx) }))
	mux.Handle("GET /cluster/v1/can-stop", c.call(canStopCall))
	mux.Handle("GET /cluster/v1/slow-requests", c.call(slowRequestsCall))
	mux.Handle("POST /cluster/v1/explain", c.call(explainCall))
	mux.Handle("POST /cluster/v1/nodes/{id}/add", c.call(nodeCall("add", " is added", ClusterOperator.AddNode)))
	mux.Handle("POST /cluster/v1/nodes/{id}/drain", c.call(nodeCall("drain", " drains", ClusterOperator.DrainNode)))
	mux.Handle("POST /cluster/v1/nodes/{id}/remove", c.call(removeCall))
	mux.Handle("POST /cluster/v1/shards/{id}/move", c.call(moveCall))
	mux.Handle("POST /cluster/v1/shards/{id}/cancel", c.call(cancelCall))
	mux.Handle("POST /cluster/v1/shards/{id}/transfer", c.call(transferCall))
	mux.Handle("POST /cluster/v1/reload", c.call(c.reloadCall))
	mux.Handle("POST /cluster/v1/shards/{id}/split", c.call(splitCall))
	mux.Handle("POST /cluster/v1/shards/{id}/merge", c.call(mergeCall))
	mux.Handle("POST /cluster/v1/auto-split", c.call(autoSplitCall))
	mux.Handle("POST /cluster/v1/replicas", c.call(replicasCall))
	mux.Handle("POST /cluster/v1/dcs/{name}/add", c.call(centreCall("add", "is added")))
	mux.Handle("POST /cluster/v1/dcs/{name}/drain", c.call(centreCall("drain", "is draining")))
	mux.Handle("POST /cluster/v1/dcs/{name}/remove", c.call(centreCall("remove", "is removed")))
	mux.Handle("POST /cluster/v1/maintenance", c.call(maintenanceCall))
	mux.Handle("POST /cluster/v1/finalise", c.call(finaliseCall))
	mux.HandleFunc("POST /cluster/v1/check", c.check)
}

func explainCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	var body struct {
		Subject string `json:"subject"`
	}
	if err := readCall(r, &body); err != nil {
		return nil, err
	}
	// Accept a control group subject or an NHS number in any common format. Reject a wrong check digit, because a
	// mistyped number would still map to a slot and give a misleading route. The error omits the number.
	if strings.HasPrefix(body.Subject, record.ControlPrefix) && len(body.Subject) <= record.MaxSubjectBytes {
		return o.Explain(ctx, record.Subject(body.Subject))
	}
	number, ok := fhir.ReadNumber(body.Subject)
	if !ok {
		return nil, badCall("that is no NHS number: it has ten digits, and the last one checks the others")
	}
	return o.Explain(ctx, record.Subject(number))
}

// nodeCall returns a handler that applies do to the node named in the path.
func nodeCall(verb, done string, do func(o ClusterOperator, ctx context.Context, id string) error) func(context.Context, ClusterOperator, *http.Request) (any, error) {
	return func(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
		id, err := nodeOfCall(r, &struct{}{})
		if err != nil {
			return nil, err
		}
		warnings := warningsOf(o, placement.Intent{Verb: verb, Node: id})
		return adminapi.CallDone{Done: id + done, Warnings: warnings}, do(o, ctx, id)
	}
}

// removeCall removes a node, unless that would cost a shard its quorum and force is not set. The command makes the same
// check, but another node may have failed since then.
func removeCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	var body struct {
		Lost  bool `json:"lost"`
		Force bool `json:"force"`
	}
	id, err := nodeOfCall(r, &body)
	if err != nil {
		return nil, err
	}
	if body.Lost && !body.Force {
		status, err := o.Status(ctx)
		if err != nil {
			return nil, err
		}
		if reason := adminapi.QuorumLosses(status, id); reason != "" {
			return nil, &adminapi.CallError{Status: http.StatusConflict, Code: adminapi.CodeStopsShards, Text: reason}
		}
	}
	warnings := warningsOf(o, placement.Intent{Verb: "remove", Node: id})
	return adminapi.CallDone{Done: id + " is removed", Warnings: warnings}, o.RemoveNode(ctx, id, body.Lost)
}

func moveCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	var body struct {
		From string `json:"from"`
		To   string `json:"to"`
	}
	shard, err := shardOfCall(r, &body)
	if err != nil {
		return nil, err
	}
	if body.From == "" && body.To == "" || body.From == body.To {
		return nil, badCall("a move is from a node, to another, or both")
	}
	warnings := warningsOf(o, placement.Intent{Verb: "move", Shard: shard, From: body.From, To: body.To})
	move, err := o.MoveReplica(ctx, shard, body.From, body.To)
	return adminapi.MoveStarted{Move: move, Warnings: warnings}, err
}

func cancelCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	shard, err := shardOfCall(r, &struct{}{})
	if err != nil {
		return nil, err
	}
	move, err := o.CancelMove(ctx, shard)
	return adminapi.CallDone{Done: fmt.Sprintf("move %d of shard %d is cancelled", move.ID, shard)}, err
}

func transferCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	var body struct {
		To string `json:"to"`
	}
	shard, err := shardOfCall(r, &body)
	if err != nil {
		return nil, err
	}
	if !cli.ValidName(body.To) {
		return nil, badCall("to is not the name of a node")
	}
	return adminapi.CallDone{Done: fmt.Sprintf("%s leads shard %d", body.To, shard)}, o.TransferLeader(ctx, shard, body.To)
}

func nodeOfCall(r *http.Request, body any) (id string, err error) {
	if id = r.PathValue("id"); !cli.ValidName(id) {
		return "", badCall("not the name of a node")
	}
	return id, readCall(r, body)
}

func shardOfCall(r *http.Request, body any) (placement.ShardID, error) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 32)
	if err != nil || id > math.MaxUint16 {
		return 0, badCall("not the number of a shard")
	}
	return placement.ShardID(id), readCall(r, body)
}

// readCall decodes the request body, treating an empty body as an empty object. It rejects unknown fields, so that a
// misspelt "lost" is not ignored.
func readCall(r *http.Request, into any) error {
	decoder := json.NewDecoder(r.Body)
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if errors.Is(err, io.EOF) {
		return nil
	}
	// The decoder's error is dropped because it quotes the request.
	if err != nil || decoder.More() {
		return badCall("the body is not the JSON object of this call")
	}
	return nil
}

// call adapts a function that returns one value to an HTTP handler.
func (c *ClusterAPI) call(do func(context.Context, ClusterOperator, *http.Request) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), adminapi.ClusterCallTimeout)
		defer cancel()
		r.Body = http.MaxBytesReader(w, r.Body, adminapi.MaxClusterBytes)
		operator, err := c.attached()
		var resp any
		if err == nil {
			resp, err = do(ctx, operator, r)
		}
		if r.Method != http.MethodGet {
			c.record(r, resp, err)
		}
		if err != nil {
			writeCallError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		_ = json.NewEncoder(w).Encode(resp) // fails only if the client has disconnected
	})
}

func (c *ClusterAPI) attached() (ClusterOperator, error) {
	operator := c.operator.Load()
	if operator == nil {
		return nil, &adminapi.CallError{Status: http.StatusServiceUnavailable, Code: adminapi.CodeUnavailable, Text: cmp.Or(c.ready(), errors.New("the node is starting")).Error()}
	}
	return *operator, nil
}

// check streams a replica comparison. It renews the write deadline for each line, because a comparison can outlast the
// server's write timeout.
func (c *ClusterAPI) check(w http.ResponseWriter, r *http.Request) {
	operator, err := c.attached()
	if err == nil && !c.comparing.CompareAndSwap(false, true) {
		err = &base.RefusedError{Reason: "another check is under way on this node"}
	}
	c.record(r, nil, err)
	if err != nil {
		writeCallError(w, err)
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Cache-Control", "no-store")
	stream := http.NewResponseController(w)
	_ = stream.Flush() // send the headers now, so that the client knows the check has started
	write := func(line adminapi.ComparisonLine) {
		err := errors.Join(stream.SetWriteDeadline(time.Now().Add(adminapi.ClusterCallTimeout)), json.NewEncoder(w).Encode(line), stream.Flush())
		if err != nil {
			cancel(err) // the client has disconnected
		}
	}
	err = c.compare(ctx, operator, write)
	last := adminapi.ComparisonLine{End: true}
	if err != nil {
		last.Error = err.Error()
	}
	write(last)
}

// compare runs the comparison. It clears c.comparing before the caller writes the final line, because the client may
// start another comparison as soon as it reads that line.
func (c *ClusterAPI) compare(ctx context.Context, operator ClusterOperator, write func(adminapi.ComparisonLine)) error {
	defer c.comparing.Store(false)
	return operator.CompareReplicas(ctx, func(now cluster.Comparison) {
		line := adminapi.ComparisonLine{Shard: now.Shard, At: now.At, Slots: now.Slots, Replicas: now.Replicas, Differ: now.Differ[:min(len(now.Differ), adminapi.MaxDiffer)]}
		if now.Err != nil {
			line.Error = now.Err.Error()
		}
		write(line)
	})
}

func badCall(text string) error {
	return &adminapi.CallError{Status: http.StatusBadRequest, Code: adminapi.CodeBad, Text: text}
}

// ToCallError converts an error to its response. Unrecognised errors become 503, so that the operator retries.
func ToCallError(err error) *adminapi.CallError {
	var known *adminapi.CallError
	switch {
	case errors.As(err, &known):
		return known
	case errors.Is(err, base.ErrNoSuchNode):
		return &adminapi.CallError{Status: http.StatusNotFound, Code: adminapi.CodeNoNode, Text: err.Error()}
	case errors.Is(err, base.ErrNoSuchShard):
		return &adminapi.CallError{Status: http.StatusNotFound, Code: adminapi.CodeNoShard, Text: err.Error()}
	case errors.As(err, new(*base.RefusedError)):
		return &adminapi.CallError{Status: http.StatusConflict, Code: adminapi.CodeRefused, Text: err.Error()}
	case errors.Is(err, base.ErrOutcomeUnknown), errors.Is(err, context.DeadlineExceeded):
		return &adminapi.CallError{Status: http.StatusServiceUnavailable, Code: adminapi.CodeUnknown, Text: err.Error() + "; look at the status before you try again"}
	}
	if errors.Is(err, base.ErrUnavailable) {
		err = fmt.Errorf("%w; nothing was changed, and the status says what is wrong", err)
	}
	return &adminapi.CallError{Status: http.StatusServiceUnavailable, Code: adminapi.CodeUnavailable, Text: err.Error()}
}

func writeCallError(w http.ResponseWriter, err error) {
	resp := ToCallError(err)
	var again *base.RetryError
	if errors.As(err, &again) {
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(again.After.Seconds()))))
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(resp.Status)
	_ = json.NewEncoder(w).Encode(resp) // fails only if the client has disconnected
}

// ClusterOperator is the part of a running node that the admin API uses. Its methods work on any node, are safe for
// concurrent use, and return when their context is done. An invalid request fails with base.RefusedError,
// base.ErrNoSuchNode or base.ErrNoSuchShard; other errors are temporary.
type ClusterOperator interface {
	nodeOperator
	// ChangeCentres adds, drains or removes a data centre, or sets the maintenance window.
	ChangeCentres(ctx context.Context, intent placement.Intent) error
	// Finalise ends the rollback window, and returns the new cluster version.
	Finalise(ctx context.Context) (int, error)
	// CheckMajority returns an error while the node is cut off from the control group.
	CheckMajority() error
}

// operatorOf returns the operator commands of a node.
func operatorOf(n *cluster.Node) ClusterOperator {
	return struct {
		nodeOperator
		*cluster.Centres
		*cluster.Versions
		*control.Monitor
	}{ownVersion{n}, n.Control().Centres, n.Control().Versions, n.Control().Monitor}
}

// nodeOperator is the part of ClusterOperator that cluster.Node implements.
type nodeOperator interface {
	// Status returns this node's view of the cluster. It works without a quorum, which is when it is needed most.
	Status(ctx context.Context) (placement.Status, error)
	// Explain returns a subject's shard and the route that requests take to it from this node.
	Explain(ctx context.Context, subject record.Subject) (placement.Route, error)
	// SlowRequests searches the slow logs of all nodes.
	SlowRequests(ctx context.Context, q slowlog.Query) slowlog.Report
	// AddNode makes a joining or draining node active.
	AddNode(ctx context.Context, id string) error
	// DrainNode starts moving all replicas off a node.
	DrainNode(ctx context.Context, id string) error
	// RemoveNode removes a fully drained node or, if lost is true, an unreachable one.
	RemoveNode(ctx context.Context, id string, lost bool) error
	// MoveReplica starts a move. If to is empty it only removes a replica; if from is empty it only adds one.
	MoveReplica(ctx context.Context, shard placement.ShardID, from, to string) (placement.Move, error)
	// CancelMove gives up the move of a shard that MoveReplica has started, and returns it.
	CancelMove(ctx context.Context, shard placement.ShardID) (placement.Move, error)
	// TransferLeader transfers the shard's leadership to another voter.
	TransferLeader(ctx context.Context, shard placement.ShardID, to string) error
	// Preview returns the expected result of a change, or the reason for rejecting it, without making the change.
	Preview(intent placement.Intent) (placement.Forecast, error)
	// SplitShard starts splitting a shard.
	SplitShard(ctx context.Context, shard placement.ShardID) (placement.Split, error)
	// MergeShards starts merging two adjacent shards.
	MergeShards(ctx context.Context, a, b placement.ShardID) (placement.Merge, error)
	// SetAutoSplit enables or disables automatic splits.
	SetAutoSplit(ctx context.Context, on bool) error
	// SetReplicas sets the number of voters per shard. A single voter requires force.
	SetReplicas(ctx context.Context, voters int, force bool) error
	// CompareReplicas compares each shard's replicas at a common log index. It passes progress to report, which is
	// never called concurrently.
	CompareReplicas(ctx context.Context, report func(cluster.Comparison)) error
}
