package deploy

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

// The control plane listens on the loopback interface of the test's own network namespace, so its ports are free.
const (
	apiServer = "https://127.0.0.1:6443"
	podsPath  = "/api/v1/namespaces/" + namespace + "/pods"
)

// controlPlane is a running etcd, API server, controller manager and scheduler.
type controlPlane struct {
	t          *testing.T
	client     *http.Client
	token      string
	kubeconfig string
}

// statusError is an unsuccessful response of the API server.
type statusError struct {
	code int
	body string
}

func (e *statusError) Error() string { return fmt.Sprint(e.code, " ", e.body) }

func startControlPlane(t *testing.T, dir string) *controlPlane {
	c := &controlPlane{t: t, token: rand.Text(), kubeconfig: dir + "/kubeconfig"}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	der, err := x509.MarshalECPrivateKey(key)
	check(t, err)
	check(t, os.MkdirAll(dir, 0o700))
	for name, content := range map[string]string{
		"signing.key": string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})),
		"tokens.csv":  c.token + ",test,test,system:masters\n",
		"kubeconfig": fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test, namespace: %s}}]
clusters: [{name: test, cluster: {server: %q, certificate-authority: apiserver.crt}}]
users: [{name: test, user: {token: %q}}]`, namespace, apiServer, c.token),
	} {
		check(t, os.WriteFile(dir+"/"+name, []byte(content), 0o600))
	}
	daemon := func(line string) *process {
		args := strings.Fields(strings.ReplaceAll(line, "DIR", dir))
		return start(t, args[0], args...)
	}
	daemon(`etcd --data-dir=DIR/etcd --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379
		--listen-peer-urls=http://127.0.0.1:2380`)
	server := daemon(`kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=DIR --token-auth-file=DIR/tokens.csv
		--bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none
		--service-cluster-ip-range=10.254.0.0/24 --service-account-issuer=test
		--service-account-key-file=DIR/signing.key --service-account-signing-key-file=DIR/signing.key
		--disable-admission-plugins=TaintNodesByCondition`)
	server.await(t, "the API server is ready", func() error {
		certificate, err := os.ReadFile(dir + "/apiserver.crt")
		if err != nil {
			return err
		}
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(certificate)
		c.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: config}}
		return c.call(http.MethodGet, "/readyz", "", nil)
	})
	const client = " --kubeconfig=DIR/kubeconfig --leader-elect=false --secure-port=0"
	daemon("kube-scheduler" + client)
	daemon("kube-controller-manager" + client +
		" --controllers=statefulset,job,disruption,garbagecollector,serviceaccount,persistentvolume-binder,pvc-protection")
	c.must(http.MethodPost, "/api/v1/namespaces",
		`{"metadata":{"name":%q,"labels":{"pod-security.kubernetes.io/enforce":"restricted"}}}`, namespace)
	eventually(t, "the controllers run", func() error {
		return c.call(http.MethodGet, "/api/v1/namespaces/"+namespace+"/serviceaccounts/default", "", nil)
	})
	return c
}

// call sends a request to the API server. If into is set, it receives the response.
func (c *controlPlane) call(method, path, body string, into any) error {
	req, err := http.NewRequest(method, apiServer+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode/100 != 2:
		return &statusError{resp.StatusCode, string(bytes.TrimSpace(text))}
	case into == nil:
		return nil
	}
	return json.Unmarshal(text, into)
}

// must sends a request with a formatted body, and fails the test if it is rejected.
func (c *controlPlane) must(method, path, body string, args ...any) {
	c.t.Helper()
	check(c.t, c.call(method, path, fmt.Sprintf(body, args...), nil))
}

// addMachine registers a machine on which the scheduler can place pods.
func (c *controlPlane) addMachine(name string) {
	c.must(http.MethodPost, "/api/v1/nodes", `{"metadata":{"name":%q,"labels":{"kubernetes.io/hostname":%[1]q}},
		"status":{"capacity":%[2]s,"allocatable":%[2]s}}`, name, `{"cpu":"64","memory":"256Gi","pods":"100"}`)
}

// addVolume registers a volume that any machine can attach. The kubelet keeps its files under the name of its claim.
func (c *controlPlane) addVolume(name, accessMode string) {
	c.must(http.MethodPost, "/api/v1/persistentvolumes", `{"metadata":{"name":%q},
		"spec":{"accessModes":[%q],"capacity":{"storage":"1Ti"},"hostPath":{"path":"/unused"}}}`, name, accessMode)
}

// evict requests the eviction of a pod, as kubectl drain does.
func (c *controlPlane) evict(pod string) error {
	body := fmt.Sprintf(`{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":%q}}`, pod)
	return c.call(http.MethodPost, podsPath+"/"+pod+"/eviction", body, nil)
}
