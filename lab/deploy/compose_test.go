package deploy

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// composeService is a service of compose.yaml. It is decoded strictly, so that the test cannot ignore a new setting.
type composeService struct {
	Image       string         `json:"image"`
	Command     []string       `json:"command"`
	Environment map[string]any `json:"environment"`
	Volumes     []string       `json:"volumes"`
	Ports       []string       `json:"ports"`
	Tmpfs       []string       `json:"tmpfs"`
	ReadOnly    bool           `json:"read_only"`
	CapDrop     []string       `json:"cap_drop"`
	SecurityOpt []string       `json:"security_opt"`
	MemLimit    string         `json:"mem_limit"`
	GracePeriod string         `json:"stop_grace_period"`
	Healthcheck struct {
		Test        []string `json:"test"`
		Interval    string   `json:"interval"`
		Timeout     string   `json:"timeout"`
		StartPeriod string   `json:"start_period"`
	} `json:"healthcheck"`

	// These are left out on purpose: the test builds the image and starts the containers itself, and a restricted
	// machine does not grant the limit on open files.
	Build    any `json:"build"`
	Profiles any `json:"profiles"`
	Restart  any `json:"restart"`
	Ulimits  any `json:"ulimits"`
}

func readCompose(t *testing.T) map[string]composeService {
	text, err := os.ReadFile(repository + "/docs/deploy/compose.yaml")
	check(t, err)
	var file struct {
		Services map[string]any `json:"services"`
	}
	check(t, yaml.Unmarshal(text, &file))
	text, err = yaml.Marshal(file.Services)
	check(t, err)
	var services map[string]composeService
	check(t, yaml.UnmarshalStrict(text, &services))
	return services
}

// arguments returns the arguments of podman run or podman create for the service, without its network.
func (s composeService) arguments() []string {
	args := append(grantedLimits(), "--pull=never", "--read-only="+strconv.FormatBool(s.ReadOnly), "--read-only-tmpfs=false")
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				args = append(args, flag+"="+value)
			}
		}
	}
	for name, value := range s.Environment {
		add("--env", fmt.Sprintf("%s=%v", name, value))
	}
	add("--volume", s.Volumes...)
	add("--tmpfs", s.Tmpfs...)
	add("--cap-drop", s.CapDrop...)
	add("--memory", s.MemLimit)
	add("--stop-timeout", strings.TrimSuffix(s.GracePeriod, "s"))
	for _, option := range s.SecurityOpt {
		add("--security-opt", strings.TrimSuffix(option, ":true"))
	}
	return append(append(args, s.Image), s.Command...)
}

// publishedPort returns the address on the machine at which the service publishes one of its ports.
func (s composeService) publishedPort(port string) string {
	for _, published := range s.Ports {
		if address, ok := strings.CutSuffix(published, ":"+port); ok {
			return address
		}
	}
	return ""
}

func TestComposeLimitsAndChecksEveryNode(t *testing.T) {
	for name, s := range readCompose(t) {
		if s.Command != nil {
			continue // not a node
		}
		if s.MemLimit == "" || s.Environment["VERTEBRA_MEMORY"] == nil || !s.ReadOnly || len(s.Healthcheck.Test) == 0 {
			t.Errorf("%s lacks a memory limit, a budget, a read-only root or a health check: %+v", name, s)
		}
	}
}
