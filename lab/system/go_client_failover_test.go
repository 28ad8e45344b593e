package system

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"vertebra/api/client"
	"vertebra/api/framework/access"
	"vertebra/api/leaders"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// The guide's program, built in a module of its own, updates a patient continuously while each node of a strict TLS
// cluster is killed and restarted. It is given only the first node, and so is a connection of package leaders. The
// load command is given all three.
func TestGoClientSurvivesTheLossOfEachNode(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary, program, dir := builtBinary(t), buildGuideProgram(t, guideExamples(t)[0]), t.TempDir()
	runIn(t, dir, binary, "certs", "dev", "--out", "certs", "--nodes", "n1,n2,n3")
	nodes, certs := threeNodes(t), filepath.Join(dir, "certs")
	serveThree(t, binary, nodes, "--certs", certs, "--access", "strict", "--shards", "3")
	idToken, endpoint := registerClinician(t, dir, binary, nodes[0].admin), "https://"+nodes[0].http
	tls := resultOf(client.LoadTLS(certs+"/clients-ca.pem", certs+"/gateway.pem", certs+"/gateway.key")).must(t)
	c := connectClient(t, client.Config{Endpoints: []string{endpoint}, TLS: tls, Credentials: client.Credentials{
		APIKey: "my-system", KeyFile: filepath.Join(dir, "my-system.key"), IDToken: client.StaticToken(idToken),
	}})
	nhsNumber := resultOf(c.CreatePatient(t.Context(), exampleBodies(t, c)("create-patient"))).must(t).ID()

	ctx := metadata.AppendToOutgoingContext(t.Context(),
		"authorization", "Bearer "+resultOf(c.Token(t.Context())).must(t))
	var conns *leaders.Conns
	awaitLong(t, "package leaders connects", func() bool {
		conns, _ = leaders.Dial(ctx, "passthrough:///"+nodes[0].grpc,
			grpc.WithTransportCredentials(credentials.NewTLS(tls)))
		return conns != nil
	})
	defer conns.Close()
	locator := vertebrav1.NewLocatorClient(conns.Node())

	cmd := exec.CommandContext(t.Context(), program, nhsNumber, endpoint)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "ID_TOKEN="+idToken)
	updates := startUpdates(t, cmd)
	updates.awaitMore(t)
	load := registerLoader(t, dir, binary, nodes)
	for _, n := range nodes {
		n.Kill()
		updates.awaitMore(t)
		runIn(t, dir, binary, load...)
		awaitLong(t, "package leaders reads without "+n.id, func() bool {
			_, err := locator.Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{
				NhsNumber: nhsNumber, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT},
			}})
			return err == nil
		})
		n.restart(t)
		updates.awaitMore(t)
	}
	updates.stop()
	if err := <-updates.done; err != nil {
		t.Fatal(err)
	}
	count, version := updates.count.Load(), resultOf(c.ReadPatient(t.Context(), nhsNumber)).must(t).Version()
	if version != strconv.FormatInt(count+1, 10) {
		t.Errorf("the patient has version %s after %d updates", version, count)
	}
	t.Logf("%d updates, of which the slowest took %v", count, updates.slowest)
}

// buildGuideProgram builds an example of the manual outside the repository, and returns the program's path.
func buildGuideProgram(t *testing.T, source string) string {
	t.Helper()
	dir := writeOutsideModule(t, map[string]string{"main.go": source})
	runIn(t, dir, "go", "build", "-buildvcs=false", ".")
	return filepath.Join(dir, "program")
}

// writeOutsideModule writes files as a module named program that requires this one, and returns its directory.
func writeOutsideModule(t *testing.T, files map[string]string) string {
	t.Helper()
	root := resultOf(filepath.Abs("../..")).must(t)
	dir := resultOf(os.MkdirTemp("", "vertebra-client")).must(t) // programs may not be able to run from t.TempDir
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	read := func(name string) string { return string(resultOf(os.ReadFile(filepath.Join(root, name))).must(t)) }
	// The module copies our requirements, so that the build needs no network.
	header := fmt.Sprintf("module program\n\nrequire vertebra v0.0.0\n\nreplace vertebra => %q", root)
	files["go.mod"] = strings.Replace(read("go.mod"), "module vertebra", header, 1)
	files["go.sum"] = read("go.sum")
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func runIn(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// registerClinician registers the application my-system and an identity provider, and returns a clinician's ID token.
func registerClinician(t *testing.T, dir, binary, admin string) string {
	t.Helper()
	provider := &strictProxy{
		key: resultOf(rsa.GenerateKey(rand.Reader, 2048)).must(t), admin: "http://" + admin + adminapi.ServicesPrefix,
	}
	issuer := access.Issuer{Issuer: strictWorkers, Provider: access.CIS2, Keys: []json.RawMessage{provider.jwk()}}
	awaitLong(t, "the issuer is registered", func() bool { return provider.operate("issuers", issuer) == nil })
	runIn(t, dir, binary, "access", "app", "my-system", "--admin", admin,
		"--scope", "urn:nhsd:apim:user-nhs-id:aal3:personal-demographics-service")
	runIn(t, dir, binary, "access", "key", "new", "my-system", "my-system.key", "--admin", admin)
	clinician, _ := access.PersonaCaller("user:clinician")
	return resultOf(provider.sign(claimsOf(clinician, "my-system", time.Now()))).must(t)
}

// registerLoader registers an application that may load, and returns the arguments that load a file through any node.
func registerLoader(t *testing.T, dir, binary string, nodes []*secureNode) []string {
	t.Helper()
	runIn(t, dir, binary, "access", "app", "loader", "--admin", nodes[0].admin, "--scope", access.LoadScope)
	runIn(t, dir, binary, "access", "key", "new", "loader", "loader.key", "--admin", nodes[0].admin)
	runIn(t, dir, binary, "generate", "--patients", "20", "--out", "people.ndjson")
	var addresses, urls []string
	for _, n := range nodes {
		addresses, urls = append(addresses, n.grpc), append(urls, "https://"+n.http)
	}
	return []string{
		"load", "people.ndjson", "--certs", "certs", "--application", "loader", "--key", "loader.key",
		"--grpc", strings.Join(addresses, ","), "--url", strings.Join(urls, ", "),
	}
}

// restart starts a node that has exited with the same arguments, and waits until it is ready.
func (n *secureNode) restart(t *testing.T) {
	t.Helper()
	old := n.process
	n.process = &process{
		t: t, http: old.http, grpc: old.grpc, admin: old.admin, temp: old.temp,
	}
	n.start(t, old.Args()[0], old.Args()[1:])
	n.awaitReady(t)
}

// updateFeed keeps the guide's program busy, and checks that each update creates exactly the next version.
type updateFeed struct {
	count atomic.Int64
	stop  context.CancelFunc
	// done receives the result when the program has exited. slowest may be read afterwards.
	done    chan error
	slowest time.Duration
}

func startUpdates(t *testing.T, cmd *exec.Cmd) *updateFeed {
	t.Helper()
	in, out, log := resultOf(cmd.StdinPipe()).must(t), resultOf(cmd.StdoutPipe()).must(t), &cmdtest.LockedBuffer{}
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	u := &updateFeed{stop: stop, done: make(chan error, 1)}
	go func() {
		var err error
		for want := 2; err == nil && ctx.Err() == nil; want++ {
			start, version := time.Now(), 0
			fmt.Fprintf(in, "1984-04-%02d\n", 1+want%30) // if this fails, so does the scan
			if _, err = fmt.Fscanln(out, &version); err == nil && version != want {
				err = fmt.Errorf("an update created version %d, want %d", version, want)
			}
			u.slowest = max(u.slowest, time.Since(start))
			u.count.Add(1)
		}
		if err = errors.Join(err, in.Close(), cmd.Wait()); err != nil {
			err = fmt.Errorf("%w\n%s", err, log.String())
		}
		u.done <- err
	}()
	return u
}

// awaitMore waits for 20 more updates.
func (u *updateFeed) awaitMore(t *testing.T) {
	t.Helper()
	want := u.count.Load() + 20
	awaitLong(t, "the program makes progress", func() bool {
		if len(u.done) > 0 {
			t.Fatal(<-u.done)
		}
		return u.count.Load() >= want
	})
}
