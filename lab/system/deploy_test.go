package system

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/machine"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
)

// deployDir holds the sample deployment files, which these tests check against the program.
const deployDir = "../../docs/deploy"

func deployFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(deployDir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// parses validates a command line without running it.
func parses(arguments []string) error {
	root := newTestProgram().RootCommand()
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Find(arguments)
	if err != nil {
		return err
	}
	if err := cmd.ParseFlags(rest); err != nil {
		return err
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

// nodeSettingsOf returns the settings that serve would use.
func nodeSettingsOf(environ []string, arguments ...string) (node.Settings, error) {
	p := newTestProgram(environ...)
	cmd := servecmd.ServeCommand(&p.Runner)
	if err := cmd.ParseFlags(arguments); err != nil {
		return node.Settings{}, err
	}
	s, err := servecmd.NodeSettings(&p.Runner, cmd.Flags(), false)
	if output := p.err.String(); err == nil && output != "" {
		err = fmt.Errorf("serve warns: %s", output)
	}
	return s, err
}

func TestDeploySampleSettingsAreAccepted(t *testing.T) {
	s, err := nodeSettingsOf(nil, "--config", filepath.Join(deployDir, "node.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	if s.NodeID == "" || s.Certs == "" || len(s.Join) < 3 || s.BootstrapExpect != 3 {
		t.Errorf("%+v", s)
	}
}

// unitValues returns the values in a systemd unit, by key.
func unitValues(unit string) map[string][]string {
	values := map[string][]string{}
	for line := range strings.Lines(unit) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			values[key] = append(values[key], value)
		}
	}
	return values
}

func TestDeployUnitFitsTheProgram(t *testing.T) {
	unit := unitValues(deployFile(t, "vertebra.service"))
	one := func(key string) string {
		if len(unit[key]) != 1 {
			t.Fatalf("%s: %q", key, unit[key])
		}
		return unit[key][0]
	}
	command := strings.Fields(one("ExecStart"))
	if filepath.Base(command[0]) != "vertebra" || command[1] != "serve" || parses(command[1:]) != nil {
		t.Errorf("%v: %v", command, parses(command[1:]))
	}
	reload := strings.Fields(one("ExecReload"))
	if parses(reload[1:]) != nil || reload[len(reload)-1] != "/run/"+one("RuntimeDirectory")+"/reload.sock" {
		t.Errorf("%v: %v", reload, parses(reload[1:]))
	}
	if one("Type") != "notify" || one("TimeoutStartSec") != "infinity" ||
		!strings.Contains(one("RestrictAddressFamilies"), "AF_UNIX") {
		t.Error("systemd does not wait until the node reports that it is ready")
	}
	if files, err := strconv.Atoi(one("LimitNOFILE")); err != nil || files < machine.RecommendedOpenFiles {
		t.Errorf("%d files of %d wanted", files, machine.RecommendedOpenFiles)
	}
	if patience, err := strconv.Atoi(one("TimeoutStopSec")); err != nil || time.Duration(patience)*time.Second <= node.StopTimeout+node.AdminStopTimeout {
		t.Errorf("killed after %d s", patience)
	}
	if one("RestartPreventExitStatus") != strconv.Itoa(cli.ExitUsage) {
		t.Errorf("wrong use is status %d", cli.ExitUsage)
	}
	if one("Environment") != "GOTRACEBACK=crash" { // otherwise a panic also exits with status 2
		t.Error("a node that panics is not started again")
	}
	s, err := nodeSettingsOf(nil, "--config", filepath.Join(deployDir, "node.yaml"))
	if err != nil || s.Data != "/var/lib/"+one("StateDirectory") || !strings.HasPrefix(s.Certs, "/etc/"+one("ConfigurationDirectory")+"/") {
		t.Errorf("the unit's folders are not those of the settings: %q, %q, %v", s.Data, s.Certs, err)
	}
}

func TestDeployUnitReadsOnlyTheHostClock(t *testing.T) {
	name := regexp.MustCompile(`SYMLINK\+="(ptp\w+)"`).FindStringSubmatch(deployFile(t, "debian/60-vertebra.rules"))
	if name == nil {
		t.Fatal("the rules give the clock no name under which a node looks for it")
	}
	device, unit := "/dev/"+name[1], unitValues(deployFile(t, "vertebra.service"))
	for key, want := range map[string]string{"PrivateDevices": "yes", "BindReadOnlyPaths": "-" + device, "DeviceAllow": device + " r"} {
		if !slices.Equal(unit[key], []string{want}) {
			t.Errorf("%s is %q, want %q", key, unit[key], want)
		}
	}
}

func TestDeployUnitStartsAfterTheHostClockExists(t *testing.T) {
	const name = "vertebra-clock.service"
	unit, clock := unitValues(deployFile(t, "vertebra.service")), unitValues(deployFile(t, name))
	for _, key := range []string{"Wants", "After"} {
		if !slices.Contains(strings.Fields(strings.Join(unit[key], " ")), name) {
			t.Errorf("%s is %q", key, unit[key])
		}
	}
	steps := strings.Join(clock["ExecStart"], "; ")
	waits := regexp.MustCompile(`^-modprobe .*ptp_kvm.*; -udevadm trigger .*--settle$`).MatchString(steps)
	if !waits || !slices.Equal(clock["Type"], []string{"oneshot"}) {
		t.Errorf("%s does not wait for the device: %q", name, clock)
	}
	if !strings.Contains(deployFile(t, "debian/nfpm.yaml"), "/usr/lib/systemd/system/"+name) {
		t.Errorf("the package lacks %s", name)
	}
}

func TestDeployDockerfileBuildsThisProgram(t *testing.T) {
	file := deployFile(t, "Dockerfile")
	module, err := os.ReadFile("../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	version := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(string(module))
	for _, want := range []string{
		"FROM golang:" + version[1] + " AS build\n", "RUN docs/deploy/shipped go build -o /out/vertebra ./cmd/vertebra\n",
		"FROM scratch\n", "\nUSER 65532:65532\n", "ENTRYPOINT [\"/vertebra\"]\n", "CMD [\"/vertebra\", \"ready\"]\n",
	} {
		if !strings.Contains(file, want) {
			t.Errorf("no %q", want)
		}
	}
	for _, s := range [][]string{{"--http", "8080"}, {"--grpc", "9090"}, {"--peer", "7080"}, {"--gossip", "7946"}} {
		flag := servecmd.ServeCommand(&newTestProgram().Runner).Flags().Lookup(strings.TrimPrefix(s[0], "--"))
		if !strings.HasSuffix(flag.DefValue, ":"+s[1]) || !regexp.MustCompile(`EXPOSE.*\b`+s[1]+`\b`).MatchString(file) {
			t.Errorf("%s %s, and the file exposes another", s[0], flag.DefValue)
		}
	}
}

// composeService holds the relevant parts of a service in compose.yaml.
type composeService struct {
	environ, command, volumes []string
}

func composeServices(t *testing.T) (services map[string]composeService, volumes map[string]any) {
	t.Helper()
	var file map[string]any
	if err := yaml.Unmarshal([]byte(deployFile(t, "compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	services = map[string]composeService{}
	for name, raw := range file["services"].(map[string]any) {
		service, one := raw.(map[string]any), composeService{}
		environment, _ := service["environment"].(map[string]any)
		for key, value := range environment {
			one.environ = append(one.environ, fmt.Sprintf("%s=%v", key, value))
		}
		one.command, one.volumes = stringsOf(service["command"]), stringsOf(service["volumes"])
		services[name] = one
	}
	return services, file["volumes"].(map[string]any)
}

func stringsOf(list any) (texts []string) {
	items, _ := list.([]any)
	for _, item := range items {
		texts = append(texts, fmt.Sprint(item))
	}
	return texts
}

func TestDeployComposeIsThreeDataCentres(t *testing.T) {
	services, volumes := composeServices(t)
	centres, founders := map[string]int{}, 0
	var nodes []string
	for name, service := range services {
		for _, volume := range service.volumes {
			if source, _, _ := strings.Cut(volume, ":"); !slices.Contains(slices.Collect(maps.Keys(volumes)), source) {
				t.Errorf("%s: there is no volume %s", name, source)
			}
		}
		if service.command != nil {
			if err := parses(service.command); err != nil {
				t.Errorf("%s: %v: %v", name, service.command, err)
			}
			continue
		}
		s, err := nodeSettingsOf(service.environ)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if s.NodeID != name || s.AdvertisePeer != name+":7080" || s.AdvertiseGossip != name+":7946" {
			t.Errorf("%s is %s at %s and %s", name, s.NodeID, s.AdvertisePeer, s.AdvertiseGossip)
		}
		centres[s.DataCentre]++
		founders += min(s.BootstrapExpect, 1)
		nodes = append(nodes, name)
	}
	slices.Sort(nodes)
	if len(nodes) != 5 || len(centres) != 3 || founders != 3 {
		t.Errorf("%v in %v, of which %d found the cluster", nodes, centres, founders)
	}
	if !slices.Contains(services["certs"].command, strings.Join(nodes, ",")) {
		t.Errorf("certificates are not those of %v: %v", nodes, services["certs"].command)
	}
}

// The Debian package installs valid settings at the path that its unit uses.
func TestDeployPackagedSettingsFitTheUnit(t *testing.T) {
	unit := unitValues(deployFile(t, "vertebra.service"))
	s, err := nodeSettingsOf(nil, "--config", filepath.Join(deployDir, "debian", "node.yaml"))
	if err != nil || s.Access != node.AccessStrict || s.Data != "/var/lib/"+unit["StateDirectory"][0] {
		t.Errorf("%+v, %v", s, err)
	}
	command := strings.Fields(unit["ExecStart"][0])
	if !strings.Contains(deployFile(t, "debian/nfpm.yaml"), "src: debian/node.yaml, dst: "+command[len(command)-1]+",") {
		t.Errorf("the package has no %s", command[len(command)-1])
	}
}
