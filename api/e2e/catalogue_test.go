package e2e

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"vertebra/api"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// serviceTables returns the names of the tables that do not belong to packages cluster and storage.
func serviceTables(t *testing.T) map[record.Table]string {
	file, err := parser.ParseFile(token.NewFileSet(), "../../storage/record/key.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	names := map[record.Table]string{}
	ast.Inspect(file, func(n ast.Node) bool {
		if spec, ok := n.(*ast.ValueSpec); ok && spec.Type != nil && len(spec.Values) == 1 {
			if number, _ := strconv.Atoi(spec.Values[0].(*ast.BasicLit).Value); number <= int(record.LastTable) {
				names[record.Table(number)] = spec.Names[0].Name
			}
		}
		return true
	})
	if names[record.Demographics] != "Demographics" {
		t.Fatalf("found no table of patients among %v", names)
	}
	return names
}

func TestEveryTableIsDeclaredOnce(t *testing.T) {
	declarations := map[record.Table]int{}
	for _, kind := range api.Catalogue() {
		needsTable := kind.Internal == "" || kind.Reapply != nil
		if (kind.Internal == "") != (kind.Description != "") || needsTable != (kind.Table != 0) {
			t.Errorf("table %d needs either a description or the reason why it is internal", kind.Table)
		}
		declarations[kind.Table]++
		for _, table := range kind.Auxiliary {
			declarations[table]++
		}
	}
	for table, name := range serviceTables(t) {
		if declarations[table] != 1 {
			t.Errorf("table %s is in %d record types, want 1", name, declarations[table])
		}
	}
}

func TestEveryPatientRecordStatesItsLifeEvents(t *testing.T) {
	// The subjects of these tables are not patients. Any other kind of record must have LifeEvents.
	impersonal := map[record.Table]bool{
		record.Applications: true, record.CardKeys: true, record.DirectoryOrganisations: true,
		record.DirectorySystems: true, record.Groups: true, record.HealthcareServices: true, record.Issuers: true,
		record.Mailboxes: true, record.Messages: true, record.Organisations: true, record.PointerPermissions: true,
		record.RateLimits: true, record.TimeSlots: true, record.ValidationOverrides: true,
		record.ServiceCapacities: true, record.DirectoryPostcodes: true, record.Retention: true, record.Revocations: true,
		record.PseudonymKeys: true,
	}
	for _, kind := range api.RestoredKinds() {
		if kind.Internal != "" {
			continue
		}
		if (kind.Life == nil) != impersonal[kind.Table] {
			t.Errorf("%s: only the records of patients have LifeEvents, and all of them must", kind.Description)
		} else if kind.Life != nil {
			if err := kind.Life.Validate(); err != nil {
				t.Errorf("%s: %v", kind.Description, err)
			}
		}
	}
}

func TestDeclarationsAgreeWithEachOther(t *testing.T) {
	rules := api.VisibilityPolicy()
	for _, kind := range api.RestoredKinds() {
		// Recalls read submitted activity themselves.
		if recalled := kind.Recall.Administrations != nil || kind.Table == record.Activities; recalled != kind.Table.FeedsRecallIndex() {
			t.Errorf("%s: the declaration and Table.FeedsRecallIndex disagree about recalls", kind.Description)
		}
		if (kind.Reapply == nil) != (kind.Reapplied == "") {
			t.Errorf("%s: Reapply and Reapplied require each other", kind.Description)
		}
		expires := kind.Retention.Setting.Name != "" || kind.Retention.Expiring != nil
		if kind.ReapplyDeletions && (kind.Reapply == nil || expires) {
			t.Errorf("%s: ReapplyDeletions requires Reapply, and records that never expire", kind.Description)
		}
		for _, name := range append(kind.Export.Types, kind.Part.Types...) {
			if rules.Rule(name).Type == "" {
				t.Errorf("%s: the type %s has no visibility rule, so no view shows it", kind.Description, name)
			}
		}
	}
}

func TestUnstatedLifeEventsAreInvalid(t *testing.T) {
	stated := service.LifeEvents{
		Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
		Restriction: service.RestrictionKeeps, NewIdentity: service.NewIdentityLeaves,
	}
	if err := stated.Validate(); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*service.LifeEvents){
		"merge":                 func(l *service.LifeEvents) { l.Merge = 0 },
		"unmerge":               func(l *service.LifeEvents) { l.Unmerge = 0 },
		"death":                 func(l *service.LifeEvents) { l.Death = 0 },
		"restriction":           func(l *service.LifeEvents) { l.Restriction = 0 },
		"new identity":          func(l *service.LifeEvents) { l.NewIdentity = 0 },
		"ends without function": func(l *service.LifeEvents) { l.Death = service.DeathEnds },
		"carries without Carry": func(l *service.LifeEvents) { l.NewIdentity = service.NewIdentityCarries },
	} {
		changed := stated
		change(&changed)
		if changed.Validate() == nil {
			t.Errorf("%s: Validate succeeded", name)
		}
	}
}

func TestEveryRecordTypeStatesItsRetention(t *testing.T) {
	settings, traced := map[string]bool{}, map[record.Table]bool{}
	for _, s := range api.Declared() {
		for _, kind := range s.Records {
			for _, table := range kind.Retention.Expiring {
				if s.Hooks.Timers[table] == nil && s.Hooks.Tasks[table] == nil {
					t.Errorf("%s: the expiring table %d has no timer in its service", kind.Description, table)
				}
			}
		}
	}
	for _, kind := range api.Catalogue() {
		name, r := kind.Description+kind.Internal, kind.Retention
		if len(kind.Tables()) == 0 {
			continue
		}
		if err := r.Validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if kind.Life != nil && r.Erasure != service.ErasureDeletes {
			t.Errorf("%s: an erasure must delete a patient's own records", name)
		}
		if r.Setting.Name != "" && (kind.Life == nil || settings[r.Setting.Name]) {
			t.Errorf("%s: a setting needs a patient's records, and a name of its own", name)
		}
		settings[r.Setting.Name] = true
		for _, trace := range r.Traces {
			if !slices.Contains(kind.Tables(), trace.Table) || traced[trace.Table] {
				t.Errorf("%s: table %d is another type's, or has two traces", name, trace.Table)
			}
			traced[trace.Table] = true
		}
	}
	if (service.Retention{}).Validate() == nil {
		t.Error("a retention that states nothing is valid")
	}
}

// retentionTables returns the manual's tables by their first line: the schedule, and what an erasure leaves.
func retentionTables() map[string]string {
	const schedule = "| records | kept | why | setting, in years |\n"
	const remains = "| records | what remains of an erased person |\n"
	tables := map[string]string{schedule: "|---|---|---|---|\n", remains: "|---|---|\n"}
	var rules []string
	names := map[string][]string{} // by rule, so that records with the same one share a row
	var ofPatients, others service.Catalogue
	for _, kind := range api.Catalogue() {
		if kind.Life != nil && kind.Internal == "" {
			ofPatients = append(ofPatients, kind)
		} else {
			others = append(others, kind)
		}
	}
	for _, kind := range slices.Concat(ofPatients, others) {
		name, r, setting := kind.Description+kind.Internal, kind.Retention, ""
		if r.Setting.Name != "" {
			setting = fmt.Sprintf("`%s`, %d to %d ", r.Setting.Name, r.Setting.MinYears, r.Setting.MaxYears)
		}
		if len(kind.Tables()) > 0 {
			rule := fmt.Sprintf("%s | %s | %s", r.Period, r.Why, setting)
			if names[rule] == nil {
				rules = append(rules, rule)
			}
			names[rule] = append(names[rule], name)
		}
		if r.Remains != "" {
			tables[remains] += fmt.Sprintf("| %s | %s |\n", name, r.Remains)
		}
	}
	for _, rule := range rules {
		tables[schedule] += fmt.Sprintf("| %s | %s|\n", strings.Join(names[rule], "; "), rule)
	}
	return tables
}

func TestManualHasTheRetentionSchedule(t *testing.T) {
	const path = "../../docs/operations/retention.md"
	stored, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	page := string(stored)
	for heading, rows := range retentionTables() {
		before, after, found := strings.Cut(page, heading)
		if !found {
			t.Fatalf("the page lacks the table %q", heading)
		}
		_, after, _ = strings.Cut(after, "\n\n")
		page = before + heading + rows + "\n" + after
	}
	if *rewrite {
		err = os.WriteFile(path, []byte(page), 0o644)
	} else if page != string(stored) {
		t.Error("the tables are out of date: run go test ./api/e2e -run TestManualHasTheRetentionSchedule -rewrite")
	}
	if err != nil {
		t.Fatal(err)
	}
}
