package bench

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"vertebra/api/client"
	"vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/people"
	"vertebra/bench/prescribing"
	"vertebra/bench/profile"
	"vertebra/bench/workloads"
)

const (
	// prescriptionEvery is the number of patients per prepared prescription. It is a multiple of blockSize.
	prescriptionEvery = 20
	// chunkPeople is the number of patients that are completed between two checkpoints. The first chunk is smaller,
	// because the trial prescription follows it.
	chunkPeople, firstChunkPeople = 10_000, 1000
	// streamLife is shorter than the two minutes for which a token is still valid when its renewal begins.
	streamLife = time.Minute
	// maxSkipped keeps a profile below 1 MiB, which is the limit of a Kubernetes Secret.
	maxSkipped      = 100_000
	prepareAttempts = 8
	orderClients    = 16
)

// Preparation prepares a running cluster for every workload.
//
// It registers the callers, and then takes the population a chunk at a time. The patients come first, and the server
// rejects each one whose NHS number has a record without the benchmark's mark. Only the others receive pointers,
// summaries, vaccinations and prescriptions. Every step can be repeated.
type Preparation struct {
	Target  Target
	Admin   profile.Admin
	Profile *profile.Profile
	// Checkpoint saves the profile. It is called before anything is registered, and after each chunk.
	Checkpoint func() error
	// Warn is called if the trial prescription fails. The preparation continues, because other workloads can still run.
	Warn func(error)
}

// Run loads the patients from Profile.Loaded to Profile.People.
func (p Preparation) Run(ctx context.Context) (err error) {
	if p.Profile.Gateway, err = p.Target.trustsGateway(ctx); err != nil {
		return err
	}
	if err := p.Checkpoint(); err != nil {
		return err
	}
	if err := p.Profile.Register(ctx, p.Admin); err != nil {
		return err
	}
	signOut, err := p.signIn(ctx)
	if err != nil {
		return err
	}
	defer signOut()
	conn, err := dialGRPC(p.Target, grpc.WithStreamInterceptor(p.openStream))
	if err != nil {
		return err
	}
	defer conn.close()
	locator := vertebrav1.NewLocatorClient(conn.conn)
	if err := conn.checkPort(ctx); err != nil {
		return err
	}
	if err := p.setSubscribed(ctx, true); err != nil {
		return err
	}
	// A node rejects the orders of a card that it does not know, so the preparation continues without them.
	canOrder, err := p.trustsSigner(ctx)
	if err != nil {
		return err
	}
	if !canOrder {
		p.Warn(errUntrustedSigner)
	}
	for size := firstChunkPeople; p.Profile.Loaded < p.Profile.People; size = chunkPeople {
		from, to := p.Profile.Loaded, min(p.Profile.Loaded+size, p.Profile.People)
		if err := p.loadChunk(ctx, locator, from, to, canOrder); err != nil {
			return err
		}
		if size == firstChunkPeople && canOrder {
			if err := p.tryPrescription(ctx, from, to); err != nil {
				p.Warn(err)
			}
		}
		p.Profile.Loaded = to
		if err := p.Checkpoint(); err != nil {
			return err
		}
	}
	return nil
}

// Remove deletes the subscription and unregisters the callers. The patients and their records remain.
func (p Preparation) Remove(ctx context.Context) error {
	p.Target.GRPC = p.Target.HTTP // unused, so it need not be discovered
	signOut, err := p.signIn(ctx)
	if err == nil {
		defer signOut()
		err = p.setSubscribed(ctx, false)
	}
	if errors.Is(err, client.ErrUnauthenticated) { // an earlier removal has deleted the subscription
		err = nil
	}
	return errors.Join(err, p.Profile.Unregister(ctx, p.Admin))
}

func (p *Preparation) signIn(ctx context.Context) (signOut func(), err error) {
	p.Target.Attempts = prepareAttempts
	targets := []Target{p.Target}
	signOut, err = SignIn(ctx, targets, p.Profile)
	p.Target = targets[0]
	return signOut, err
}

// trustsGateway reports whether the node has no token endpoint.
func (t Target) trustsGateway(ctx context.Context) (bool, error) {
	session := newHTTPSession(t)
	defer session.close()
	if _, err := session.do(ctx, call.New(http.MethodGet, "/readyz")); err != nil {
		return false, fmt.Errorf("bench: %s is not a ready node's HTTP port, or --certs does not suit it: %w", t.url(), err)
	}
	_, err := session.do(ctx, call.New(http.MethodPost, "/oauth2/token"))
	if errors.Is(err, client.ErrUnavailable) {
		return false, err
	}
	return errors.Is(err, client.ErrNotFound), nil
}

// checkPort fails unless the connection leads to a node's gRPC port. The loader would retry a wrong one for minutes.
func (c *grpcConn) checkPort(ctx context.Context) error {
	_, err := vertebrav1.NewImmunisationsClient(c.conn).ReadImmunization(ctx, &vertebrav1.ImmunizationRequest{})
	if code := status.Code(err); code == codes.Unavailable || code == codes.Unimplemented {
		return fmt.Errorf("bench: cannot use %s as a node's gRPC port: check --grpc: %w", c.target.GRPC, err)
	}
	return nil // a node rejects the empty request
}

// openStream opens a load stream that ends before its token does. The loader then opens another.
func (p Preparation) openStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	token, err := p.Target.token(ctx, call.Provider)
	if err != nil {
		return nil, status.Error(codes.Unauthenticated, err.Error())
	}
	signed, cancel := context.WithTimeout(p.Target.withCredentials(ctx, token), streamLife)
	context.AfterFunc(ctx, cancel)
	return open(signed, desc, conn, method, opts...)
}

// setSubscribed creates or deletes the mailbox's subscription. It covers only the benchmark's practice, so the mailbox
// learns nothing about other patients.
func (p Preparation) setSubscribed(ctx context.Context, subscribed bool) error {
	session := newHTTPSession(p.Target)
	defer session.close()
	send := func(method, path string, body []byte) (*client.Response, error) {
		header := http.Header{"Nhsd-Access-Mode": {"application-restricted"}, "Nhsd-Scopes": {"mns:subscribe"}}
		return session.do(ctx, call.Request{Method: method, Path: path, Header: header, Body: body, Caller: call.Provider})
	}
	list, err := send(http.MethodGet, workloads.SubscriptionsPath, nil)
	if err != nil {
		return fmt.Errorf("bench: cannot list the subscriptions: %w", err)
	}
	switch id := gjson.GetBytes(list.Body, "entry.0.resource.id").Str; {
	case subscribed && id == "":
		req := workloads.Subscribe(p.Profile.Mailbox().ID, workloads.ChangesAt(people.IsolatedPractice))
		_, err = send(req.Method, req.Path, req.Body)
	case !subscribed && id != "":
		_, err = send(http.MethodDelete, workloads.SubscriptionsPath+"/"+id, nil)
	}
	if err != nil {
		return fmt.Errorf("bench: cannot change the subscription: %w", err)
	}
	return nil
}

// loadChunk loads the patients in [from, to) and their records, and adds those that the server rejects to Skipped.
func (p Preparation) loadChunk(ctx context.Context, locator vertebrav1.LocatorClient, from, to int,
	withOrders bool) error {
	earlier, _ := slices.BinarySearch(p.Profile.Skipped, from)
	patients := population{generator: p.Profile.Generator(), count: to}
	var sent []int
	rejected, err := patients.load(ctx, locator, from, func(dst []byte, i int, person people.Person) ([]byte, error) {
		sent = append(sent, i)
		return append(person.AppendLine(dst), '\n'), nil
	})
	if err != nil {
		return err
	}
	for _, bad := range rejected {
		patients.skipped = append(patients.skipped, sent[bad.Line-1])
	}
	p.Profile.Skipped = append(p.Profile.Skipped[:earlier], patients.skipped...)
	if len(rejected) > 0 && len(p.Profile.Skipped) > min(to/2, maxSkipped) {
		return fmt.Errorf("bench: the cluster rejected %d of the first %d patients (%s): if it was prepared before, "+
			"use the same --seed and --national-density", len(p.Profile.Skipped), to, rejected[0].Reason)
	}
	if rejected, err = patients.load(ctx, locator, from, p.recordsOf(patients.generator)); err != nil {
		return err
	}
	if len(rejected) > 0 {
		return fmt.Errorf("bench: the cluster rejected %d records: %s", len(rejected), rejected[0].Reason)
	}
	if !withOrders {
		return nil
	}
	return p.order(ctx, patients, from)
}

// appendFunc appends the lines that load a patient or their records.
type appendFunc func(dst []byte, i int, p people.Person) ([]byte, error)

func (p Preparation) recordsOf(generator *people.Generator) appendFunc {
	records := Records{generator}
	return func(dst []byte, i int, person people.Person) ([]byte, error) {
		if records.HasSummary(i) {
			dst = records.AppendSummary(dst, i)
		}
		if p.Profile.Vaccinations {
			dst = care.AppendVaccinations(dst, person, care.VaccinationsEach)
		}
		return records.AppendPointers(dst, i)
	}
}

// load loads the lines of the live patients from an index on, and returns the rejected ones. Merged patients are left
// out, because a merge would change the surviving record.
func (p population) load(ctx context.Context, locator vertebrav1.LocatorClient, from int,
	lines appendFunc) (rejected []load.BadLine, err error) {
	input, output := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		var line []byte
		var err error
		w := bufio.NewWriterSize(output, 1<<18)
		for i := from; i < p.count && err == nil; i++ {
			if person := p.person(i); person.Live {
				if line, err = lines(line[:0], i, person); err == nil {
					_, err = w.Write(line)
				}
			}
		}
		_ = output.CloseWithError(cmp.Or(err, w.Flush())) // the loader reports the error
	}()
	_, err = load.Run(ctx, locator, input, load.Options{OnBad: func(bad load.BadLine) { rejected = append(rejected, bad) }})
	_ = input.Close() // never fails
	<-done
	return rejected, err
}

// prescription returns the prescription that is prepared for patient i, if there is one.
func (p population) prescription(i int) (_ prescribing.Prescription, ok bool) {
	if i >= p.count || i%prescriptionEvery != forPrescriptions {
		return prescribing.Prescription{}, false
	}
	patient := p.person(i)
	// The seed is inverted to keep the IDs apart from those of "bench prescriptions".
	prescription := prescribing.Series{Seed: ^p.generator.Seed(), Patients: 1, Pharmacies: 1000}.At(i)
	prescription.Number, prescription.Born = string(patient.Number), patient.BirthDate
	return prescription, isUnrestricted(patient) && !isDeceased(patient)
}

// order sends the prescriptions of the patients from an index on.
func (p Preparation) order(ctx context.Context, patients population, from int) error {
	signer, err := p.Profile.Signer()
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	for k := range orderClients {
		group.Go(func() error {
			session := newHTTPSession(p.Target)
			defer session.close()
			for i := from; i < patients.count; i++ {
				if i/prescriptionEvery%orderClients != k {
					continue
				}
				if prescription, ok := patients.prescription(i); ok {
					if err := session.order(ctx, prescription, signer); err != nil {
						return fmt.Errorf("bench: cannot order a prescription: %w", err)
					}
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// trustsSigner reports whether the cluster trusts the profile's card. It stores nothing.
func (p Preparation) trustsSigner(ctx context.Context) (bool, error) {
	signer, err := p.Profile.Signer()
	if err != nil {
		return false, err
	}
	order, err := prescribing.Series{Seed: rand.Uint64(), Patients: 1, Pharmacies: 1}.At(0).Order(signer, time.Now())
	if err != nil {
		return false, err
	}
	session := newHTTPSession(p.Target)
	defer session.close()
	resp, err := session.do(ctx, call.Request{
		Method: http.MethodPost, Path: prescribing.VerifyPath, Header: prescribing.Caller(), Body: order,
	})
	if err != nil {
		return false, fmt.Errorf("bench: cannot verify the prescriber's signature: %w", err)
	}
	return !isSignatureRejected(resp.Body), nil
}

var errUntrustedSigner = errors.New("the cluster rejected its signature: repeat the command with --prescriber, " +
	"and a valid certificate that the nodes' --prescribers-ca trusts")

// tryPrescription dispenses a new prescription to the first suitable patient in [from, to), if there is one. An order
// alone is no test, because a node reports an invalid signature only at the release.
func (p Preparation) tryPrescription(ctx context.Context, from, to int) error {
	signer, err := p.Profile.Signer()
	if err != nil {
		return err
	}
	session := newHTTPSession(p.Target)
	defer session.close()
	patients := population{generator: p.Profile.Generator(), count: to, skipped: p.Profile.Skipped}
	trial := prescribing.Series{Seed: rand.Uint64(), Patients: 1, Pharmacies: 1}.At(0)
	for i := from; i < to; i++ {
		if prepared, ok := patients.prescription(i); ok {
			trial.Number, trial.Born = prepared.Number, prepared.Born
			return session.dispense(ctx, trial, signer)
		}
	}
	return nil
}

// dispense orders, releases and dispenses a prescription.
func (s *httpSession) dispense(ctx context.Context, p prescribing.Prescription, signer *prescribing.Signer) error {
	post := func(path string, body []byte) (*client.Response, error) {
		return s.do(ctx, call.Request{Method: http.MethodPost, Path: path, Header: prescribing.Caller(), Body: body})
	}
	if err := s.order(ctx, p, signer); err != nil {
		return err
	}
	resp, err := post(prescribing.ReleasePath, p.Release(uuid.NewString(), p.Pharmacy))
	if err != nil {
		return err
	}
	if isSignatureRejected(resp.Body) {
		return errUntrustedSigner
	}
	release := gjson.GetBytes(resp.Body, "id").Str
	_, err = post(prescribing.MessagePath, p.Notification(uuid.NewString(), release, p.Pharmacy, time.Now()))
	return err
}

// order sends an order, unless the cluster already has it.
func (s *httpSession) order(ctx context.Context, p prescribing.Prescription, signer *prescribing.Signer) error {
	body, err := p.Order(signer, time.Now())
	if err != nil {
		return err
	}
	resp, err := s.send(ctx, call.Request{Method: http.MethodPost, Path: prescribing.MessagePath, Body: body})
	if resp.fault != "" && resp.code != "DUPLICATE_PRESCRIPTION_ID" {
		return errors.New(resp.fault + " " + resp.code)
	}
	return err
}
