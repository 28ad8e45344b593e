package main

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
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

const (
	// maxClusterBytes bounds the body of an operator's call.
	maxClusterBytes = 4 << 10
	// clusterCallTimeout bounds every call but the comparison, which takes what it takes.
	clusterCallTimeout = 30 * time.Second
	// maxDiffer bounds the disagreements that one line of a comparison carries.
	maxDiffer = 100
)

// clusterCalls serves the operator's calls on the cluster, JSON over HTTP:
//
//	GET  /cluster/v1/status
//	POST /cluster/v1/explain              {"subject": "..."}
//	POST /cluster/v1/nodes/{id}/add       {}
//	POST /cluster/v1/nodes/{id}/drain     {}
//	POST /cluster/v1/nodes/{id}/remove    {"lost": true, "force": true}
//	POST /cluster/v1/shards/{id}/move     {"from": "n1", "to": "n4"}
//	POST /cluster/v1/shards/{id}/transfer {"to": "n2"}
//	POST /cluster/v1/reload               {}   of this node alone
//	POST /cluster/v1/shards/{id}/split    {}
//	POST /cluster/v1/shards/{id}/merge    {"with": 4}
//	POST /cluster/v1/auto-split           {"on": true}
//	POST /cluster/v1/replicas             {"replicas": 5, "force": false}
//	POST /cluster/v1/check                {}   a line of JSON for each comparison
//
// An error is {"error", "code"} with 400, 404, 409 or 503. The subject is in the body,
// because paths are logged by whatever is between. Nobody is asked who they are:
// reaching the admin port, with a certificate where it asks for one, is the right to use it.
type clusterCalls struct {
	log *slog.Logger
	// ready says why the node cannot be asked yet.
	ready func() error
	// operator is nil until the node can be asked.
	operator atomic.Pointer[clusterOperator]
	// reloader is nil until the node has started.
	reloader atomic.Pointer[reloader]
	// comparing keeps comparisons from running beside each other: each reads all there is.
	comparing atomic.Bool
}

// attach makes the calls reach a node.
func (c *clusterCalls) attach(node clusterOperator) { c.operator.Store(&node) }

func (c *clusterCalls) handler() http.Handler {
	mux := http.NewServeMux()
	c.route(mux)
	return mux
}

func (c *clusterCalls) route(mux routes) {
	mux.Handle("GET /cluster/v1/status", c.call(func(ctx context.Context, o clusterOperator, _ *http.Request) (any, error) { return o.Status(ctx) }))
	mux.Handle("POST /cluster/v1/explain", c.call(explainCall))
	mux.Handle("POST /cluster/v1/nodes/{id}/add", c.call(nodeCall(" is added", clusterOperator.AddNode)))
	mux.Handle("POST /cluster/v1/nodes/{id}/drain", c.call(nodeCall(" drains", clusterOperator.DrainNode)))
	mux.Handle("POST /cluster/v1/nodes/{id}/remove", c.call(removeCall))
	mux.Handle("POST /cluster/v1/shards/{id}/move", c.call(moveCall))
	mux.Handle("POST /cluster/v1/shards/{id}/transfer", c.call(transferCall))
	mux.Handle("POST /cluster/v1/reload", c.call(c.reloadCall))
	mux.Handle("POST /cluster/v1/shards/{id}/split", c.call(splitCall))
	mux.Handle("POST /cluster/v1/shards/{id}/merge", c.call(mergeCall))
	mux.Handle("POST /cluster/v1/auto-split", c.call(autoSplitCall))
	mux.Handle("POST /cluster/v1/replicas", c.call(replicasCall))
	mux.HandleFunc("POST /cluster/v1/check", c.check)
}

// callDone is the answer to a call that has nothing to tell but that it was done.
type callDone struct {
	Done string `json:"done"`
}

func explainCall(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
	var body struct {
		Subject string `json:"subject"`
	}
	if err := readCall(r, &body); err != nil {
		return nil, err
	}
	// A subject of the control group, or an NHS number as people write it. A number with a wrong digit is refused: it has a
	// slot like any other text, and its route would be another command's. The error does not repeat it.
	if strings.HasPrefix(body.Subject, record.ControlPrefix) && len(body.Subject) <= record.MaxSubjectBytes {
		return o.Explain(ctx, record.Subject(body.Subject))
	}
	number, ok := fhir.ReadNumber(body.Subject)
	if !ok {
		return nil, badCall("that is no NHS number: it has ten digits, and the last one checks the others")
	}
	return o.Explain(ctx, record.Subject(number))
}

// nodeCall is a call that does one thing to a node.
func nodeCall(done string, do func(o clusterOperator, ctx context.Context, id string) error) func(context.Context, clusterOperator, *http.Request) (any, error) {
	return func(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
		id, err := nodeOfCall(r, &struct{}{})
		if err != nil {
			return nil, err
		}
		return callDone{id + done}, do(o, ctx, id)
	}
}

// removeCall does not let a node go whose end would stop a shard, unless told so in as
// many words. Whoever asks sees the losses first; between seeing and asking another
// node may have died.
func removeCall(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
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
		if reason := stops(status, id); reason != "" {
			return nil, &callError{http.StatusConflict, codeStopsShards, reason}
		}
	}
	return callDone{id + " is removed"}, o.RemoveNode(ctx, id, body.Lost)
}

// stops says which shards the end of a node would stop, or "".
func stops(status placement.Status, node string) string {
	var lines []string
	for _, loss := range status.Losses(node) {
		if loss.Stops {
			lines = append(lines, loss.String())
		}
	}
	return strings.Join(lines, "\n")
}

func moveCall(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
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
	return o.MoveReplica(ctx, shard, body.From, body.To)
}

func transferCall(ctx context.Context, o clusterOperator, r *http.Request) (any, error) {
	var body struct {
		To string `json:"to"`
	}
	shard, err := shardOfCall(r, &body)
	if err != nil {
		return nil, err
	}
	if !validName(body.To) {
		return nil, badCall("to is not the name of a node")
	}
	return callDone{fmt.Sprintf("%s leads shard %d", body.To, shard)}, o.TransferLeader(ctx, shard, body.To)
}

func nodeOfCall(r *http.Request, body any) (id string, err error) {
	if id = r.PathValue("id"); !validName(id) {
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

// readCall reads the one JSON object of a call; no body at all is an empty one. A
// member that is not known is an error: what a typing error meant may be "lost".
func readCall(r *http.Request, into any) error {
	decoder := json.NewDecoder(r.Body)
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if errors.Is(err, io.EOF) {
		return nil
	}
	// The decoder's own words are not passed on: they quote what was sent.
	if err != nil || decoder.More() {
		return badCall("the body is not the JSON object of this call")
	}
	return nil
}

// call makes a handler of a call that answers with one value.
func (c *clusterCalls) call(do func(context.Context, clusterOperator, *http.Request) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), clusterCallTimeout)
		defer cancel()
		r.Body = http.MaxBytesReader(w, r.Body, maxClusterBytes)
		operator, err := c.reached()
		var answer any
		if err == nil {
			answer, err = do(ctx, operator, r)
		}
		if r.Method != http.MethodGet {
			c.log.Info("operator's call", "path", r.URL.Path, "by", edge.OperatorName(r), "error", err)
		}
		if err != nil {
			writeCallError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		_ = json.NewEncoder(w).Encode(answer) // an operator who has gone needs no answer
	})
}

func (c *clusterCalls) reached() (clusterOperator, error) {
	operator := c.operator.Load()
	if operator == nil {
		return nil, &callError{http.StatusServiceUnavailable, codeUnavailable, cmp.Or(c.ready(), errors.New("the node is starting")).Error()}
	}
	return *operator, nil
}

// check streams a comparison. Each line has its own deadline: the port's is for answers
// that are over in minutes.
func (c *clusterCalls) check(w http.ResponseWriter, r *http.Request) {
	operator, err := c.reached()
	if err == nil && !c.comparing.CompareAndSwap(false, true) {
		err = &cluster.RefusedError{Reason: "another check is under way on this node"}
	}
	if err != nil {
		writeCallError(w, err)
		return
	}
	c.log.Info("operator's call", "path", r.URL.Path, "by", edge.OperatorName(r))
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Cache-Control", "no-store")
	stream := http.NewResponseController(w)
	_ = stream.Flush() // the operator sees that it has begun
	write := func(line comparisonLine) {
		err := errors.Join(stream.SetWriteDeadline(time.Now().Add(clusterCallTimeout)), json.NewEncoder(w).Encode(line), stream.Flush())
		if err != nil {
			cancel(err) // nobody listens any more
		}
	}
	err = c.compare(ctx, operator, write)
	last := comparisonLine{End: true}
	if err != nil {
		last.Error = err.Error()
	}
	write(last)
}

// compare lets the next comparison begin before the last line of this one is written:
// whoever reads that line may ask for another at once.
func (c *clusterCalls) compare(ctx context.Context, operator clusterOperator, write func(comparisonLine)) error {
	defer c.comparing.Store(false)
	return operator.CompareReplicas(ctx, func(now cluster.Comparison) {
		line := comparisonLine{Shard: now.Shard, At: now.At, Slots: now.Slots, Replicas: now.Replicas, Differ: now.Differ[:min(len(now.Differ), maxDiffer)]}
		if now.Err != nil {
			line.Error = now.Err.Error()
		}
		write(line)
	})
}

// The codes of errors, for scripts.
const (
	codeBad         = "bad-request"
	codeNoNode      = "no-such-node"
	codeNoShard     = "no-such-shard"
	codeRefused     = "refused"
	codeStopsShards = "stops-shards"
	codeUnavailable = "unavailable"
	codeUnknown     = "outcome-unknown"
)

// callError is an error as it is answered.
type callError struct {
	Status int    `json:"-"`
	Code   string `json:"code"`
	Text   string `json:"error"`
}

// Error implements error.
func (e *callError) Error() string { return e.Text }

func badCall(text string) error { return &callError{http.StatusBadRequest, codeBad, text} }

// answered is the one table from errors to answers. What is in no row is the cluster
// that cannot, and not the operator who may not: an operator tries again.
func answered(err error) *callError {
	var known *callError
	switch {
	case errors.As(err, &known):
		return known
	case errors.Is(err, cluster.ErrNoSuchNode):
		return &callError{http.StatusNotFound, codeNoNode, err.Error()}
	case errors.Is(err, cluster.ErrNoSuchShard):
		return &callError{http.StatusNotFound, codeNoShard, err.Error()}
	case errors.As(err, new(*cluster.RefusedError)):
		return &callError{http.StatusConflict, codeRefused, err.Error()}
	case errors.Is(err, cluster.ErrOutcomeUnknown), errors.Is(err, context.DeadlineExceeded):
		return &callError{http.StatusServiceUnavailable, codeUnknown, err.Error() + "; look at the status before you try again"}
	}
	if errors.Is(err, cluster.ErrUnavailable) {
		err = fmt.Errorf("%w; nothing was changed, and the status says what is wrong", err)
	}
	return &callError{http.StatusServiceUnavailable, codeUnavailable, err.Error()}
}

func writeCallError(w http.ResponseWriter, err error) {
	answer := answered(err)
	var again *cluster.RetryError
	if errors.As(err, &again) {
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(again.After.Seconds()))))
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(answer.Status)
	_ = json.NewEncoder(w).Encode(answer) // an operator who has gone needs no answer
}

// clusterOperator is the cluster as its operators have it: a node that is up.
// Every method may be called from any goroutine and on any node, ends with its
// context, and fails with a cluster.RefusedError or one of the errors below where the
// operator is wrong, and with one of the cluster's where the cluster cannot now.
type clusterOperator interface {
	// Status says how everything stands, as far as this node knows it. It needs no majority:
	// it is asked most when there is none.
	Status(ctx context.Context) (placement.Status, error)
	// Explain says where a subject is held and how calls at this node get there.
	Explain(ctx context.Context, subject record.Subject) (placement.Route, error)
	// AddNode makes a joining or draining node active.
	AddNode(ctx context.Context, id string) error
	// DrainNode has others take what a node holds.
	DrainNode(ctx context.Context, id string) error
	// RemoveNode ends a node: one that is drained and holds nothing, or, with lost, one that
	// does not answer.
	RemoveNode(ctx context.Context, id string, lost bool) error
	// MoveReplica begins a move. An empty to only takes the replica away, an empty from only
	// adds one.
	MoveReplica(ctx context.Context, shard placement.ShardID, from, to string) (placement.Move, error)
	// TransferLeader has a voter lead the shard.
	TransferLeader(ctx context.Context, shard placement.ShardID, to string) error
	// Preview says what a change would lead to, or why it would be refused. It changes nothing.
	Preview(intent placement.Intent) (placement.Outlook, error)
	// SplitShard begins to split a shard.
	SplitShard(ctx context.Context, shard placement.ShardID) (placement.Split, error)
	// MergeShards begins to merge two neighbours.
	MergeShards(ctx context.Context, a, b placement.ShardID) (placement.Merge, error)
	// SetAutoSplit says whether shards are split as soon as that is due.
	SetAutoSplit(ctx context.Context, on bool) error
	// SetReplicas says how many voters each shard shall have; one takes force.
	SetReplicas(ctx context.Context, voters int, force bool) error
	// CompareReplicas compares the replicas of every shard at one log index each. It reports
	// each shard as it goes on, one call of report at a time.
	CompareReplicas(ctx context.Context, report func(cluster.Comparison)) error
}

// comparisonLine is a comparison as it travels, one line of JSON each. The last line is
// of no shard: End, with the Error that it ended early with, if any.
type comparisonLine struct {
	Shard    placement.ShardID  `json:"shard"`
	At       uint64             `json:"at,omitempty"`
	Slots    int                `json:"slots"`
	Replicas []placement.Server `json:"replicas,omitempty"`
	Differ   []string           `json:"differ,omitempty"`
	Error    string             `json:"error,omitempty"`
	End      bool               `json:"end,omitempty"`
}
