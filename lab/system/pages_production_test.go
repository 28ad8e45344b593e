package system

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"vertebra/api/client"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
)

// serveDocument is a provider whose documents go wrong in different ways.
func serveDocument(w http.ResponseWriter, r *http.Request) {
	switch name := path.Base(r.URL.Path); name {
	case "plain", "half":
		w.Header().Set("Content-Type", "text/plain")
		fmt.Fprint(w, "Give 50 µg")
		if name == "half" {
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}
	case "empty":
		w.Header().Set("Content-Type", "application/pdf")
	case "fhir":
		w.Header().Set("Content-Type", "application/fhir+json")
		fmt.Fprint(w, `{"resourceType":"CarePlan"}`)
	case "tiff", "rtf":
		w.Header().Set("Content-Type", map[string]string{"tiff": "image/tiff", "rtf": "text/rtf"}[name])
		fmt.Fprint(w, name)
	case "moved":
		http.Redirect(w, r, "plain", http.StatusFound)
	default:
		w.WriteHeader(http.StatusUnauthorized)
	}
}

// recordViewScopes returns the scopes that the guide lists for a healthcare worker.
func recordViewScopes(t *testing.T) (scopes []string) {
	guide := string(resultOf(os.ReadFile("../../docs/guides/web-pages.md")).must(t))
	_, table, _ := strings.Cut(guide, "| scope | for |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, match := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(table, -1) {
		scopes = append(scopes, scopePrefixes[access.HealthcareWorker]+match[1])
	}
	return scopes
}

// TestStrictAccessInABrowser uses the record view and the back office on serve, with a user who has two roles and a
// provider that requires mutual TLS.
func TestStrictAccessInABrowser(t *testing.T) {
	chromium := requireBrowser(t)
	const number, duplicate = "9996000001", "9996000028"
	file := func(content []byte) string {
		name := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	certs := filepath.Join(t.TempDir(), "certs")
	if status := newTestProgram().Run(t.Context(), []string{"certs", "dev", "--out", certs, "--nodes", "n1"}); status != 0 {
		t.Fatalf("certs dev: status %d", status)
	}
	provider := httptest.NewUnstartedServer(http.HandlerFunc(serveDocument))
	provider.TLS = &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool(t, filepath.Join(certs, "clients-ca.pem"))}
	provider.StartTLS()
	t.Cleanup(provider.Close)
	providersCA := file(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}))
	node := startServe(t, builtBinary(t), t.TempDir(), "--access", "strict", "--proxy-ca", providersCA,
		"--proxy-cert", filepath.Join(certs, "gateway.pem"), "--proxy-key", filepath.Join(certs, "gateway.key"))
	r := newRegistrar(t, node.admin)
	tokenOf := func(credentials client.Credentials) string {
		c := connectClient(t, client.Config{Endpoints: []string{node.base()}, Credentials: credentials})
		return resultOf(c.Token(t.Context())).must(t)
	}

	hospital := access.Caller{Mode: access.Application, Application: "hospital", Organisation: "RR8"}
	hospitalToken := tokenOf(r.register(hospital, "vertebra:load", scopePrefixes[hospital.Mode]+"record-locator"))
	for _, id := range []string{number, duplicate} {
		r.run("load", "--grpc", node.grpc, "--token", hospitalToken, file([]byte(`{"resourceType":"Patient","id":"`+id+
			`","name":[{"use":"usual","family":"Rushworth","given":["Ada"]}],"gender":"female","birthDate":"1950-05-06"}`)))
	}

	office, _ := access.PersonaCaller("user:backoffice")
	office.Application = "office"
	officeToken := tokenOf(r.register(office, scopesToRegister(office, []string{"personal-demographics-service", "data-quality"})...))

	clinician, _ := access.PersonaCaller("user:clinician")
	credentials := r.register(clinician, recordViewScopes(t)...)
	claims := claimsOf(clinician, clinician.Application, time.Now())
	claims["nhsid_nrbac_roles"] = append(claims["nhsid_nrbac_roles"].([]any),
		map[string]any{"person_roleid": "555000000002", "org_code": "Y12345", "role_code": "S8001:G8002:R8009"})
	credentials.IDToken = client.StaticToken(resultOf(r.provider.sign(claims)).must(t))
	for _, c := range []access.Caller{hospital, clinician} {
		r.run("access", "permission", c.Application, c.Organisation, "--flag", "allow-all-pointer-types")
	}
	r.run("directory", "system", "add", file(fmt.Appendf(nil, `[
		{"asid":"200000000001","ods":"A83008","application":%q,"interactions":[{"id":%[2]q}]},
		{"asid":"200000000002","ods":"RR8","interactions":[{"id":%[2]q,"address":%q}]}]`,
		clinician.Application, directory.DocumentInteraction, provider.URL)))

	runBrowserScript(t, "strict.js", "CHROMIUM="+chromium, "CLIENTS="+node.base(), "NUMBER="+number, "PROVIDER="+provider.URL,
		"CLINICIAN_TOKEN="+tokenOf(credentials), "HOSPITAL_TOKEN="+hospitalToken, "ROLE="+clinician.RoleIDs[0],
		"OFFICE_TOKEN="+officeToken, "DUPLICATE="+duplicate)
}

// TestOperatorInABrowser uses the console on serve with an operator's certificate, during a copy of some seconds.
func TestOperatorInABrowser(t *testing.T) {
	chromium := requireBrowser(t)
	binary, dir := builtBinary(t), t.TempDir()
	certs, patients := filepath.Join(dir, "certs"), filepath.Join(dir, "patients.ndjson")
	run := func(args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), binary, args...).CombinedOutput(); err != nil {
			t.Fatalf("vertebra %s: %v: %s", strings.Join(args, " "), err, out)
		}
	}
	run("certs", "dev", "--out", certs, "--nodes", "n1,n2", "--operators")
	run("generate", "--patients", "25000", "--out", patients)
	operator := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
		RootCAs: pool(t, filepath.Join(certs, "clients-ca.pem")), Certificates: []tls.Certificate{keyPair(t, certs, "operator")},
	}}}
	first, second := newSecureNode(t, "n1"), newSecureNode(t, "n2")
	awaitPage := func(path string) {
		awaitLong(t, path+" responds", func() bool {
			first.checkRunning()
			resp, err := operator.Get("https://" + first.admin + path)
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			return resp.StatusCode == http.StatusOK
		})
	}
	serveProcess(t, binary, first, "--certs", certs, "--copy-rate", "1", "--bootstrap-expect", "1", "--shards", "8")
	awaitPage("/readyz")
	run("load", patients, "--application", "loader", "--grpc", first.grpc, "--certs", certs)
	serveProcess(t, binary, second, "--certs", certs, "--copy-rate", "1", "--join", first.gossip)
	awaitPage("/console/nodes/n2")
	runBrowserScript(t, "operator.js", "CHROMIUM="+chromium, "ADMIN=https://"+first.admin, "CERTS="+certs)
}

// A session is stored in the control group, whose leader may still run the previous release. It begins and ends on the
// nodes of both releases, and the console counts them all.
func TestPagesBesideThePreviousRelease(t *testing.T) {
	previous := previousRelease(t)
	t.Parallel()
	nodes := threeNodes(t)
	for i, binary := range []string{builtBinary(t), builtBinary(t), previous} {
		serveProcess(t, binary, nodes[i], "--access", "strict", "--bootstrap-expect", "3", "--join", nodes[0].gossip)
	}
	for _, n := range nodes {
		n.awaitReady(t)
	}
	r := newRegistrar(t, nodes[0].admin)
	clinician, _ := access.PersonaCaller("user:clinician")
	credentials := r.register(clinician, scopesToRegister(clinician, documentedAPIs(t))...)
	c := connectClient(t, client.Config{Endpoints: []string{nodes[0].base()}, Credentials: credentials})
	awaitLong(t, "n3 leads the control group", func() bool {
		return newTestProgram("VERTEBRA_OPERATOR_ADMIN="+r.admin).Run(t.Context(), []string{"cluster", "transfer", "0", "--to", "n3"}) == 0
	})

	const signedIn = "You are user 555254239107"
	v := newVisitor(t, nodes[0].base()).open("/records/sign-in", "token", resultOf(c.Token(t.Context())).must(t)).sees(200, signedIn)
	cookies := v.client.Jar.Cookies(v.url)
	v.open(nodes[2].base()+"/records/").sees(200, signedIn)
	v.open(nodes[1].base()+"/records/").sees(200, signedIn)
	v.open("/records/sign-out", "", "")
	for _, n := range nodes {
		v.client.Jar.SetCookies(v.url, cookies)
		v.open(n.base()+"/records/").sees(200, "Access token", "!"+signedIn)
	}
	v.open("http://"+r.admin+"/console/validation").sees(200, "No write has broken", "!Not counted")
}
