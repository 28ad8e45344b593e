package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/tidwall/gjson"
	"go.yaml.in/yaml/v3"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// monitoringQueries returns the expressions in the alert rules and the dashboard.
func monitoringQueries(t *testing.T) (queries []string) {
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	dashboard := deployFile(t, "dashboard.json")
	if err := yaml.Unmarshal([]byte(deployFile(t, "alerts.yaml")), &file); err != nil || !gjson.Valid(dashboard) {
		t.Fatalf("the rules are no YAML (%v), or the dashboard is no JSON", err)
	}
	for _, rule := range file.Groups[0].Rules {
		queries = append(queries, rule.Expr)
		if !strings.Contains(deployFile(t, "alerts_test.yaml"), `"`+rule.Alert+`"`) {
			t.Errorf("alerts_test.yaml does not have %s", rule.Alert)
		}
	}
	for _, query := range gjson.Get(dashboard, "panels.#.targets.#.expr|@flatten").Array() {
		queries = append(queries, strings.ReplaceAll(query.Str, "$__rate_interval", "5m"))
	}
	if len(queries) < 40 {
		t.Fatalf("only %d queries", len(queries))
	}
	return queries
}

// A node exports every metric and label that the alert rules and the dashboard use. For a metric that appears only
// after some event, TestDocumentedMetricsExist checks the name.
func TestDeployQueriesFitTheMetrics(t *testing.T) {
	t.Parallel()
	withCause := regexp.MustCompile(`^vertebra_(certs_|backup_|api_webhook_|api_validation_|storage_damage_|transport_rejected_|cluster_peer_|cluster_follower_|cluster_leases_given)`)
	node := startProcess(t, builtBinary(t), "dev", "--patients", "10")
	_, page := get(t, "http://"+node.admin+"/metrics")
	lintMetrics(t, page)
	checkExportedMetrics(t, page)
	added := []string{"job", "namespace", "instance"} // by Prometheus
	labels := regexp.MustCompile(`(?:by|without) \(([^)]*)\)|(\w+)=~?"`)
	for _, query := range monitoringQueries(t) {
		var series string
		names := regexp.MustCompile(`\b(?:vertebra|process)_\w+`).FindAllString(query, -1)
		if slices.ContainsFunc(names, withCause.MatchString) {
			continue
		}
		for _, name := range names {
			found := regexp.MustCompile(`(?m)^` + name + `[{ ].*`).FindString(page)
			series += found
			if found == "" {
				t.Errorf("a node has no %s", name)
			}
		}
		for _, named := range labels.FindAllStringSubmatch(query, -1) {
			for label := range strings.SplitSeq(named[1]+named[2], ", ") {
				if !slices.Contains(added, label) && !strings.Contains(series, label+`="`) {
					t.Errorf("%s: there is no label %s", query, label)
				}
			}
		}
	}
}

// Two clusters with one job differ only in their namespace, so no rule may combine or lose that label. The dashboard
// selects the instances of one namespace.
func TestDeployQueriesKeepClustersApart(t *testing.T) {
	t.Parallel()
	byJobAlone := regexp.MustCompile(`\(job(\)|, [^n]|, node)|job="\$job"(}|,[^i])`)
	nodes := gjson.Get(deployFile(t, "dashboard.json"), `templating.list.#(name=="instance")`)
	if !strings.Contains(nodes.Get("query").Str, `namespace="$namespace"`) || nodes.Get("allValue").Exists() {
		t.Errorf("the dashboard's nodes are not those of one namespace: %s", nodes.Raw)
	}
	for _, query := range monitoringQueries(t) {
		if byJobAlone.MatchString(query) {
			t.Errorf("%s lacks the namespace", query)
		}
	}
}

// TestDeployRulesWithPromtool runs the alert rule tests and checks that the dashboard's queries parse.
func TestDeployRulesWithPromtool(t *testing.T) {
	testenv.RequireLong(t)
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed; it comes with Prometheus")
	}
	rules := "groups:\n- name: all\n  rules:\n"
	for i, query := range monitoringQueries(t) {
		rules += fmt.Sprintf("  - {record: query%d, expr: %q}\n", i, query)
	}
	file := filepath.Join(t.TempDir(), "queries.yaml")
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	fromStatus := cmdtest.WriteFile(t, string(alertTests(t)))
	for _, arguments := range [][]string{
		{"check", "rules", file, filepath.Join(deployDir, "alerts.yaml")},
		{"test", "rules", filepath.Join(deployDir, "alerts_test.yaml"), fromStatus},
	} {
		if out, err := exec.CommandContext(t.Context(), "promtool", arguments...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", arguments[0], err, out)
		}
	}
}

// lintMetrics applies the linter behind `promtool check metrics` to a metrics page.
func lintMetrics(t *testing.T, page string) {
	problems, err := promlint.New(strings.NewReader(page)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}
