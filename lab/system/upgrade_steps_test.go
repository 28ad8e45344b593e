package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/api/client"
	"vertebra/bench/people"
	"vertebra/bench/prescribing"
	"vertebra/lab/testenv"
)

// A cluster of the previous release has the runbook's settings, and clients that prescribe, trace by mailbox and load.
// Its operator pastes the changelog's commands, and then follows the runbook's rolling upgrade. No request may fail.
func TestUpgradeSteps(t *testing.T) {
	old, current := previousRelease(t), builtBinary(t)
	t.Parallel()
	u := startUpgradeTrial(t, old)
	defer u.stopClients() // before the nodes are killed
	u.startClients(old)
	u.awaitClients()

	for _, commands := range upgradeCommands(t) {
		u.paste(old, commands)
	}
	u.awaitClients()
	for _, n := range u.nodes {
		u.awaitHealthy(old)
		if _, err := n.stop(); err != nil {
			t.Fatal(err)
		}
		u.awaitClients()
		u.serve(n, current)
		n.awaitReady(t)
		u.awaitClients()
	}
	u.awaitHealthy(current)
	u.paste(current, "vertebra cluster check; vertebra cluster finalise")
	for _, n := range u.nodes {
		awaitLong(t, n.id+" has the new version", func() bool { return strings.Contains(n.log.String(), "the cluster version has risen") })
	}
	u.awaitClients()
	u.stopClients()

	u.startClients(current)
	u.awaitClients()
}

// upgradeCommands returns the blocks of commands that the changelog's newest section prints before an upgrade. They
// are fenced with tildes, because the checks for removed names pair the changelog's backquotes.
func upgradeCommands(t *testing.T) (blocks []string) {
	changelog := string(resultOf(os.ReadFile("../../CHANGELOG.md")).must(t))
	_, steps, found := strings.Cut(changelog, "\n### Before you upgrade\n")
	if !found {
		t.Fatal("the changelog has no steps")
	}
	steps, _, _ = strings.Cut(steps, "\n##")
	for _, match := range regexp.MustCompile("(?s)~~~sh\n(.*?)~~~").FindAllStringSubmatch(steps, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// upgradeTrial is a cluster of three nodes, with its operator's directory and its clients.
type upgradeTrial struct {
	t             *testing.T
	dir, settings string
	nodes         []*secureNode
	api           *client.Client
	signer        *prescribing.Signer
	loadArguments []string

	// rounds counts what each client has completed. A client ends at its first failure, or when stopping is set.
	rounds   [3]atomic.Int64
	stopping atomic.Bool
	running  sync.WaitGroup
}

func startUpgradeTrial(t *testing.T, program string) *upgradeTrial {
	u := &upgradeTrial{t: t, dir: t.TempDir(), nodes: threeNodes(t)}
	u.settings = filepath.Join(filepath.Dir(program), "docs", "deploy", "node.yaml")
	runIn(t, u.dir, program, "certs", "dev", "--out", "certs", "--nodes", "n1,n2,n3")
	// This stands for the national authority.
	runIn(t, u.dir, builtBinary(t), "certs", "dev", "--prescribers", "--out", "national", "--nodes", "unused")
	card := resultOf(prescribing.ReadCard(filepath.Join(u.dir, "national"))).must(t)
	u.signer = resultOf(prescribing.ParseSigner(card)).must(t)
	var endpoints []string
	for _, n := range u.nodes {
		ports := freeAddresses(t, 3)
		n.process = &process{http: ports[0], grpc: ports[1], admin: ports[2]}
		endpoints = append(endpoints, "https://"+n.http)
		u.serve(n, program)
	}
	u.awaitHealthy(program)

	idToken := registerClinician(t, u.dir, program, u.nodes[0].admin)
	u.loadArguments = registerLoader(t, u.dir, program, u.nodes)
	u.paste(program, `
		vertebra access app my-system --scope urn:nhsd:apim:user-nhs-id:aal3:fhir-prescribing \
		  --scope urn:nhsd:apim:user-nhs-id:aal3:fhir-dispensing
		printf 'a-long-password\na-long-shared-key\n' >mailbox.secrets
		vertebra mailbox add A83008OT001 --ods A83008 --secrets mailbox.secrets --sends SPINE_PDS_MESH_V1
		vertebra mailbox add X26HC037 --ods X26 --service --secrets mailbox.secrets`)
	runIn(t, u.dir, program, u.loadArguments...)
	certs := filepath.Join(u.dir, "certs")
	u.api = connectClient(t, client.Config{
		Endpoints: endpoints,
		TLS:       resultOf(client.LoadTLS(certs+"/clients-ca.pem", certs+"/gateway.pem", certs+"/gateway.key")).must(t),
		Credentials: client.Credentials{
			APIKey: "my-system", KeyFile: filepath.Join(u.dir, "my-system.key"), IDToken: client.StaticToken(idToken),
		},
	})
	return u
}

// serve starts a node with the runbook's settings file, apart from its names, addresses and directories.
func (u *upgradeTrial) serve(n *secureNode, program string) {
	n.process = &process{t: u.t, http: n.http, grpc: n.grpc, admin: n.admin}
	cmd := exec.Command(program, "serve", "--config", u.settings, "--node-id", n.id, "--dc", "dc-"+n.id,
		"--data", n.id, "--certs", "certs", "--public-url", "https://"+n.http,
		"--prescribers-ca", "national/prescribers-ca.pem", "--prescribers-crl", "national/prescribers-crl.pem",
		"--http", n.http, "--grpc", n.grpc, "--admin", n.admin,
		"--peer", n.peer, "--advertise-peer", n.peer, "--gossip", n.gossip, "--advertise-gossip", n.gossip,
		"--join", u.nodes[0].gossip+","+u.nodes[1].gossip+","+u.nodes[2].gossip)
	cmd.Dir, cmd.Env = u.dir, append(os.Environ(), "VERTEBRA_HOLD_VERSION=true")
	n.launch(cmd)
	started := n.process
	u.t.Cleanup(func() {
		if u.t.Failed() {
			u.t.Logf("%s with %s:\n%s", n.id, program, started.log.String())
		}
	})
}

// paste runs commands in the operator's shell, in which vertebra is the given program.
func (u *upgradeTrial) paste(program, commands string) {
	u.t.Helper()
	const alias = `vertebra() { VERTEBRA_OPERATOR_ADMIN=$admin "$program" "$@"; }; program=$1 admin=$2; `
	commands = strings.ReplaceAll(commands, "/etc/vertebra/certs", "certs")
	runIn(u.t, u.dir, "bash", "-ec", alias+commands, "bash", program, u.nodes[0].admin)
}

func (u *upgradeTrial) awaitHealthy(program string) {
	testenv.Eventually(u.t, "the cluster is healthy", func() bool {
		out, _ := exec.Command(program, "cluster", "status", "--admin", u.nodes[0].admin).CombinedOutput()
		return bytes.Contains(out, []byte(": healthy"))
	})
}

// startClients keeps each client busy. One of them runs the load command of the given program.
func (u *upgradeTrial) startClients(program string) {
	u.stopping.Store(false)
	load := func(ctx context.Context, round int) error { return u.load(ctx, program, round) }
	for i, work := range []func(context.Context, int) error{u.prescribe, u.trace, load} {
		u.running.Go(func() {
			for !u.stopping.Load() {
				ctx, cancel := context.WithTimeout(u.t.Context(), testenv.HangTimeout)
				err := work(ctx, int(u.rounds[i].Load()))
				cancel()
				if err != nil {
					u.t.Errorf("client %d: %v", i, err)
					return
				}
				u.rounds[i].Add(1)
			}
		})
	}
}

func (u *upgradeTrial) stopClients() {
	u.stopping.Store(true)
	u.running.Wait()
}

// awaitClients waits until each client has begun and completed a round through every node.
func (u *upgradeTrial) awaitClients() {
	u.t.Helper()
	var want [len(u.rounds)]int64
	for i := range want {
		want[i] = u.rounds[i].Load() + 1 + int64(len(u.nodes))
	}
	for i := range want {
		testenv.Eventually(u.t, "the clients go on", func() bool { return u.t.Failed() || u.rounds[i].Load() >= want[i] })
	}
	if u.t.Failed() {
		u.t.FailNow()
	}
}

// prescribe sends an order, and releases it.
func (u *upgradeTrial) prescribe(ctx context.Context, round int) error {
	p := prescribing.Series{Seed: 1, Patients: 1000, Pharmacies: 1}.At(round)
	order, err := p.Order(u.signer, time.Now())
	if err != nil {
		return err
	}
	if _, err := u.api.SendPrescriptionMessage(ctx, order); err != nil {
		return fmt.Errorf("order: %w", err)
	}
	resp, err := u.api.ReleasePrescriptions(ctx, p.Release(uuid.NewString(), p.Pharmacy))
	if err != nil {
		return fmt.Errorf("release: %w", err)
	}
	release, err := client.ParseRelease(resp.Body)
	if err != nil {
		return err
	}
	if len(release.Passed) != 1 {
		return fmt.Errorf("%d orders passed, and %d failed", len(release.Passed), len(release.Failed))
	}
	return nil
}

// trace sends a file with one loaded patient to the tracing service, and collects the reply.
func (u *upgradeTrial) trace(ctx context.Context, round int) error {
	const number, birth = "9990000026", "19901107" // the first generated patient
	mailbox := u.api.Mailbox("A83008OT001", "a-long-password", "a-long-shared-key")
	file := "UNIQUE REFERENCE,NHS_NO,FAMILY_NAME,GIVEN_NAME,OTHER_GIVEN_NAME,GENDER,DATE_OF_BIRTH,POSTCODE\n" +
		"r1," + number + ",,,,," + birth + "\n"
	_, err := mailbox.Send(ctx, "X26HC037", "SPINE_PDS_MESH_V1", []byte(file),
		client.WithHeader("mex-Subject", "Trace"), client.WithHeader("mex-LocalID", fmt.Sprint("trace-", round)))
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	for {
		for id, err := range mailbox.Inbox(ctx, "SPINE_MPT_RESPONSE") {
			if err != nil {
				return fmt.Errorf("inbox: %w", err)
			}
			var reply bytes.Buffer
			if _, err := mailbox.Download(ctx, id, &reply); err != nil {
				return fmt.Errorf("download: %w", err)
			}
			if !strings.Contains(reply.String(), ",00,"+number+",") {
				return errors.New("the patient was not found: " + reply.String())
			}
			return mailbox.Acknowledge(ctx, id)
		}
	}
}

// load loads a file of new patients.
func (u *upgradeTrial) load(ctx context.Context, program string, round int) error {
	const perFile, loadedBefore = 5, 1000
	var lines []byte
	for i := range perFile {
		lines = append(people.New(1).Person(loadedBefore+round*perFile+i).AppendLine(lines), '\n')
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"load", "-"}, u.loadArguments[2:]...)...)
	cmd.Dir, cmd.Stdin = u.dir, bytes.NewReader(lines)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("load: %w: %s", err, out)
	}
	return nil
}
