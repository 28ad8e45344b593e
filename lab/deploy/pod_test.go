package deploy

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	core "k8s.io/api/core/v1"
)

// kubelet runs rendered pods. Each gets a new host, the user, arguments and environment of its manifest, and a read-only
// root directory that holds only the program, its libraries and the pod's volumes.
type kubelet struct {
	t       *testing.T
	network *network
	program string
	dir     string              // holds the root directories and the volumes
	secrets map[string][]string // the files of each Secret
}

// pod is a pod that can be started many times. Its volumes outlive its processes.
type pod struct {
	*process
	name, dnsName string
	dc            int
	spec          core.PodSpec
	root          string
	ip            atomic.Value // a string; clients read it during a restart
}

// volumeNamed returns a volume of the pod, or the zero value for one that comes from a claim template.
func volumeNamed(spec core.PodSpec, name string) core.Volume {
	if i := slices.IndexFunc(spec.Volumes, func(v core.Volume) bool { return v.Name == name }); i >= 0 {
		return spec.Volumes[i]
	}
	return core.Volume{}
}

// secretSource is a Secret in a volume.
type secretSource struct {
	Name  string
	Items []core.KeyToPath
	Mode  int32
}

func secretsOf(v core.Volume) (sources []secretSource) {
	if v.Secret != nil {
		return []secretSource{{v.Secret.SecretName, v.Secret.Items, *v.Secret.DefaultMode}}
	}
	if v.Projected != nil {
		for _, s := range v.Projected.Sources {
			sources = append(sources, secretSource{s.Secret.Name, s.Secret.Items, *v.Projected.DefaultMode})
		}
	}
	return sources
}

// create prepares a pod's file system. Everything belongs to root, so the pod can write only where its group may.
func (k *kubelet) create(name string, dc int, spec core.PodSpec) *pod {
	t, p := k.t, &pod{name: name, dc: dc, spec: spec, root: k.dir + "/pods/" + name}
	run(t, "install", "-d", p.root+"/proc", p.root+"/etc")
	run(t, "install", k.program, p.root+"/vertebra")
	libraries := run(t, "sh", "-c", `ldd "$0" || true`, k.program) // ldd fails on a static program
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(libraries, -1) {
		run(t, "install", "-D", library, p.root+library)
	}
	check(t, os.WriteFile(p.root+"/etc/resolv.conf", []byte("nameserver "+clientIP+"\n"), 0o644))
	check(t, os.Chmod(p.root+"/etc/resolv.conf", 0o644)) // whatever the umask
	group := fmt.Sprint("--group=", *spec.SecurityContext.FSGroup)
	for _, mount := range spec.Containers[0].VolumeMounts {
		volume, dir, mode := volumeNamed(spec, mount.Name), p.root+mount.MountPath, "--mode=2775"
		if mount.ReadOnly {
			mode = "--mode=755"
		}
		run(t, "install", "-d", group, mode, dir)
		if claim := volume.PersistentVolumeClaim; claim != nil {
			shared := k.dir + "/claims/" + claim.ClaimName
			run(t, "install", "-d", group, mode, shared)
			run(t, "mount", "--bind", shared, dir)
		}
		for _, secret := range secretsOf(volume) {
			install := []string{"install", group, fmt.Sprintf("--mode=%o", secret.Mode), "--target-directory", dir}
			run(t, append(install, k.secrets[secret.Name]...)...)
		}
	}
	return p
}

// start starts the pod at a new address, and leaves DNS unchanged. Entries of override replace rendered variables.
func (k *kubelet) start(p *pod, override ...string) {
	if previous, ok := p.ip.Load().(string); ok {
		k.network.removeHost(previous)
	}
	ip, container, user := k.network.addHost(p.dc), p.spec.Containers[0], p.spec.SecurityContext
	p.ip.Store(ip)
	p.process = start(k.t, p.name+" at "+ip, slices.Concat(
		[]string{"ip", "netns", "exec", ip, "env", "-i"},
		environment(k.t, container, map[string]string{"metadata.name": p.name, "status.podIP": ip}), override,
		[]string{"unshare", "--mount-proc", "--root", p.root},
		[]string{fmt.Sprint("--setuid=", *user.RunAsUser), fmt.Sprint("--setgid=", *user.RunAsGroup), "/vertebra"},
		container.Args,
	)...)
}

// publish points the pod's DNS name at its current address.
func (k *kubelet) publish(p *pod) {
	k.network.names.Store(p.dnsName+".", net.ParseIP(p.ip.Load().(string)))
}

// address returns the current address of a named port.
func (p *pod) address(port string) string {
	return fmt.Sprint(p.ip.Load(), ":", portNamed(p.spec.Containers[0], port))
}

func (p *pod) get(port, path string) (string, error) {
	_, body, err := send(plainClient(), http.MethodGet, "http://"+p.address(port)+path, "")
	return body, err
}

func (p *pod) probe(probe *core.Probe) error {
	_, err := p.get(probe.HTTPGet.Port.StrVal, probe.HTTPGet.Path)
	return err
}

func (p *pod) live() error  { return p.probe(p.spec.Containers[0].LivenessProbe) }
func (p *pod) ready() error { return p.probe(p.spec.Containers[0].ReadinessProbe) }

// metric returns the value of a metric without labels.
func (p *pod) metric(t *testing.T, name string) (value float64) {
	t.Helper()
	p.await(t, p.name+" reports "+name, func() error {
		text, err := p.get("monitor", "/metrics")
		if err == nil {
			_, text, _ = strings.Cut(text, "\n"+name+" ")
			text, _, _ = strings.Cut(text, "\n")
			value, err = strconv.ParseFloat(text, 64)
		}
		return err
	})
	return value
}
