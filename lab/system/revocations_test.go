package system

import (
	cryptorand "crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/prescribing"
	"vertebra/lab/launch"
	"vertebra/lab/property"
	"vertebra/lab/testenv"
)

// The prescribers' files are replaced by older and newer versions, cut short and restored, while nodes restart and
// clients order and release. Once any node has read a card's revocation, no node releases its orders. Every other order
// that a node has accepted is released.
func TestRevocationsSurviveTheFilesAndRestarts(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for i := range uint64(testenv.Size(1, 5)) {
		seed := property.Seed() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := startRevocationRun(t, seed)
			steps := []func(){r.order, r.order, r.order, r.order, r.release, r.revoke, r.replace, r.replace, r.cut, r.restart}
			for range testenv.Size(60, 120) {
				steps[r.rng.IntN(len(steps))]()
			}
			// In the end only the cluster's memory is left: every node restarts with CRLs that have no entry.
			empty := r.publish(nil)
			for _, n := range r.nodes {
				n.install(empty)
				r.restartNode(n)
			}
			for len(r.orders) > 0 {
				r.release()
			}
			t.Log(r.seen)
			if r.seen["passed"] == 0 || r.seen["failed"] == 0 {
				t.Errorf("the run tests too little: %v", r.seen)
			}
		})
	}
}

// trialCertificate is a CA or a card.
type trialCertificate struct {
	*x509.Certificate
	key     *rsa.PrivateKey
	issuer  *trialCertificate
	revoked bool
}

func (c *trialCertificate) isRevoked() bool { return c != nil && (c.revoked || c.issuer.isRevoked()) }

func (c *trialCertificate) text() string { return pemText("CERTIFICATE", c.Raw) }

func pemText(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// trustFiles holds the contents of a CA file and a CRL file.
type trustFiles [2]string

// trustingNode is a node with its own copy of the files.
type trustingNode struct {
	*secureNode
	dir       string
	arguments []string
}

func (n *trustingNode) install(files trustFiles) {
	for i, name := range []string{"ca.pem", "crl.pem"} {
		part := filepath.Join(n.dir, "part")
		if err := os.WriteFile(part, []byte(files[i]), 0o600); err != nil {
			n.t.Fatal(err)
		}
		if err := os.Rename(part, filepath.Join(n.dir, name)); err != nil {
			n.t.Fatal(err)
		}
	}
}

type trialOrder struct {
	prescribing.Prescription
	card *trialCertificate
}

type revocationRun struct {
	t      *testing.T
	rng    *rand.Rand
	client *call.Client
	nodes  []*trustingNode
	// cas starts with the root. The last can be compromised.
	cas, cards []*trialCertificate
	// versions holds all files that have been published, oldest first.
	versions []trustFiles
	// orders holds those that were accepted, and have not been released.
	orders []trialOrder
	sent   int
	seen   map[string]int
}

func startRevocationRun(t *testing.T, seed uint64) *revocationRun {
	r := &revocationRun{t: t, rng: rand.New(rand.NewPCG(seed, 0)), seen: map[string]int{}}
	r.client = call.NewClient(prescribing.Caller(), testenv.HangTimeout)
	t.Cleanup(r.client.Close)
	root := r.issue(nil, true)
	r.cas = []*trialCertificate{root, r.issue(root, true), r.issue(root, true), r.issue(root, true)}
	for i := range 12 {
		r.cards = append(r.cards, r.issue(r.cas[1+i%3], false))
	}
	first, peers := r.publish(nil), threeNodes(t)
	for _, peer := range peers {
		n, ports := &trustingNode{secureNode: peer, dir: t.TempDir()}, freeAddresses(t, 3)
		n.process = &process{t: t, http: ports[0], grpc: ports[1], admin: ports[2]}
		n.arguments = []string{"serve", "--node-id", n.id, "--dc", "dc-" + n.id, "--data", filepath.Join(n.dir, "data"),
			"--shards", "1", "--access", "gateway", "--bootstrap-expect", "3",
			"--join", peers[0].gossip + "," + peers[1].gossip + "," + peers[2].gossip,
			"--peer", n.peer, "--gossip", n.gossip, "--http", n.http, "--grpc", n.grpc, "--admin", n.admin,
			"--prescribers-ca", filepath.Join(n.dir, "ca.pem"), "--prescribers-crl", filepath.Join(n.dir, "crl.pem")}
		n.install(first)
		n.start(t, builtBinary(t), n.arguments)
		r.nodes = append(r.nodes, n)
	}
	for _, n := range r.nodes {
		n.awaitReady(t)
		r.awaitStored(n)
	}
	return r
}

func (r *revocationRun) issue(by *trialCertificate, isCA bool) *trialCertificate {
	c := &trialCertificate{key: resultOf(rsa.GenerateKey(cryptorand.Reader, 1024)).must(r.t), issuer: by}
	form := &x509.Certificate{
		SerialNumber: big.NewInt(r.rng.Int64()), Subject: pkix.Name{CommonName: uuid.NewString()},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		BasicConstraintsValid: true, IsCA: isCA, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	parent, key := form, c.key
	if by != nil {
		parent, key = by.Certificate, by.key
	}
	der := resultOf(x509.CreateCertificate(cryptorand.Reader, form, parent, &c.key.PublicKey, key)).must(r.t)
	c.Certificate = resultOf(x509.ParseCertificate(der)).must(r.t)
	return c
}

// publish returns a new version of the files, without the compromised CAs. Its CRLs list only the given certificate, as
// if the CAs had dropped their earlier entries.
func (r *revocationRun) publish(stolen *trialCertificate) (files trustFiles) {
	const keyCompromise = 1
	for _, ca := range r.cas {
		if ca.revoked {
			continue
		}
		list := &x509.RevocationList{Number: big.NewInt(int64(len(r.versions))), ThisUpdate: time.Now(), NextUpdate: ca.NotAfter}
		if stolen != nil && stolen.issuer == ca {
			list.RevokedCertificateEntries = []x509.RevocationListEntry{
				{SerialNumber: stolen.SerialNumber, RevocationTime: time.Now(), ReasonCode: keyCompromise},
			}
		}
		der := resultOf(x509.CreateRevocationList(cryptorand.Reader, list, ca.Certificate, ca.key)).must(r.t)
		files[0], files[1] = files[0]+ca.text(), files[1]+pemText("X509 CRL", der)
	}
	r.versions = append(r.versions, files)
	return files
}

func pickOne[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

// post repeats a request until its outcome is known, or the node lacks a CA or a CRL for it.
func (r *revocationRun) post(n *trustingNode, path string, body []byte) (resp call.Response) {
	request := call.New(http.MethodPost, path)
	request.Body = body
	request.Header.Set("Content-Type", "application/fhir+json")
	awaitLong(r.t, n.id+" responds to "+path, func() bool {
		var err error
		resp, err = r.client.Send(r.t.Context(), n.http, request)
		return err == nil && (resp.Status < 500 && resp.Status != 429 || strings.Contains(string(resp.Body), "cannot verify"))
	})
	return resp
}

func (r *revocationRun) sign(card *trialCertificate) (trialOrder, []byte) {
	r.sent++
	o := trialOrder{prescribing.Series{Seed: 1, Patients: 1000, Pharmacies: 1}.At(r.sent), card}
	text := card.text() + pemText("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(card.key))
	signer := resultOf(prescribing.ParseSigner([]byte(text))).must(r.t)
	return o, resultOf(o.Order(signer, time.Now())).must(r.t)
}

func (r *revocationRun) order() {
	o, body := r.sign(pickOne(r.rng, r.cards))
	switch resp := r.post(pickOne(r.rng, r.nodes), prescribing.MessagePath, body); resp.Status {
	case http.StatusOK:
		r.orders = append(r.orders, o)
	case http.StatusServiceUnavailable:
		r.seen["rejected"]++
	default:
		r.t.Fatalf("an order: %d %s", resp.Status, resp.Body)
	}
}

func (r *revocationRun) release() {
	if len(r.orders) == 0 {
		return
	}
	i, n := r.rng.IntN(len(r.orders)), pickOne(r.rng, r.nodes)
	o := r.orders[i]
	r.orders = slices.Delete(r.orders, i, i+1)
	resp, want := r.post(n, prescribing.ReleasePath, o.Release(uuid.NewString(), o.Pharmacy)), "passed"
	if o.card.isRevoked() {
		want = "failed"
	}
	if !gjson.GetBytes(resp.Body, `parameter.#(name=="`+want+`Prescriptions").resource.entry.0`).Exists() {
		r.t.Errorf("%s does not release the order among the %s ones: %d %.300s", n.id, want, resp.Status, resp.Body)
	}
	r.seen[want]++
}

// revoke gives a new revocation to only one node. The first CA's cards are never revoked.
func (r *revocationRun) revoke() {
	stolen := pickOne(r.rng, append(slices.Clone(r.cards), r.cas[3], r.cas[3]))
	if stolen.isRevoked() || stolen.issuer == r.cas[1] {
		return
	}
	stolen.revoked = true
	reader := pickOne(r.rng, r.nodes)
	reader.install(r.publish(stolen))
	// The others learn of it when their replicas apply the reader's write.
	card := r.cards[slices.IndexFunc(r.cards, func(c *trialCertificate) bool { return c == stolen || c.issuer == stolen })]
	_, order := r.sign(card)
	for _, n := range r.nodes {
		awaitLong(r.t, n.id+" knows of the revocation", func() bool {
			resp := r.post(n, prescribing.VerifyPath, order)
			return strings.Contains(string(resp.Body), "Certificate is revoked")
		})
	}
	r.seen["revoked"]++
}

func (r *revocationRun) awaitStored(n *trustingNode) {
	awaitLong(r.t, n.id+" has stored what it has read", func() bool {
		_, metrics := get(r.t, "http://"+n.admin+"/metrics")
		return strings.Contains(metrics, "\nvertebra_certs_revocations_unstored_records 0\n")
	})
}

func (r *revocationRun) replace() { pickOne(r.rng, r.nodes).install(pickOne(r.rng, r.versions)) }

// cut installs files that end early: one of them within a block, or the CRLs or both between two blocks.
func (r *revocationRun) cut() {
	files, kept := pickOne(r.rng, r.versions), 1+r.rng.IntN(2)
	firstBlocks := func(text, end string) string { return strings.Join(strings.SplitAfter(text, end)[:kept], "") }
	switch way := r.rng.IntN(4); way {
	case 0, 1:
		files[way] = files[way][:r.rng.IntN(len(files[way]))]
	case 2:
		files[0] = firstBlocks(files[0], "-----END CERTIFICATE-----\n")
		fallthrough
	default:
		files[1] = firstBlocks(files[1], "-----END X509 CRL-----\n")
	}
	n := pickOne(r.rng, r.nodes)
	n.install(files)
	if r.rng.IntN(2) == 0 {
		r.restartNode(n)
	}
}

func (r *revocationRun) restart() { r.restartNode(pickOne(r.rng, r.nodes)) }

// restartNode kills and starts a node. If it rejects its files, it gets the newest version.
func (r *revocationRun) restartNode(n *trustingNode) {
	n.Kill()
	n.process = &process{t: r.t, http: n.http, grpc: n.grpc, admin: n.admin}
	n.start(r.t, builtBinary(r.t), n.arguments)
	exited := false
	awaitLong(r.t, n.id+" is ready or has exited", func() bool {
		log := n.log.String()
		exited = strings.Contains(log, "--prescribers-ca: ") || strings.Contains(log, "install the current CRLs")
		return exited || launch.Ready(r.t.Context(), "http://"+n.admin)
	})
	r.seen["restarts"]++
	if exited {
		r.seen["rejected files"]++
		n.install(r.versions[len(r.versions)-1])
		r.restartNode(n)
	}
}
