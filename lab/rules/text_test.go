package rules

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// machinePattern matches machine-specific paths and package registry hosts. Some words are split so that this file does
// not match.
var machinePattern = regexp.MustCompile(`(?m)(?:^|[\s"'(=` + "`" + `])(?:/(?:work|farm|root|home|Users)/[A-Za-z0-9._-]+)|` +
	`\b(?:GO` + `PROXY|GO` + `SUMDB|GONO` + `SUMDB)\b|\b(?:registry|proxy|artifactory|nexus)\.[a-z0-9-]+\.(?:org|com|io|net|internal|local)\b`)

// machineWords has a part of every match of machinePattern, which is too slow to try on each line.
var machineWords = []string{
	"work/", "farm/", "root/", "home/", "Users/", "PROXY", "SUMDB", "registry.", "proxy.", "artifactory.", "nexus.",
}

// smartCanonical starts the identifiers of SMART's FHIR extensions. It resembles a package registry, but is never fetched.
const smartCanonical = "http://fhir-registry.smarthealthit.org/StructureDefinition/"

func machineRule(t *tree) (violations []string) {
	for _, name := range t.names {
		if name == "go.sum" || strings.HasSuffix(name, ".pb.go") {
			continue
		}
		for n, line := range strings.Split(t.files[name], "\n") {
			if !slices.ContainsFunc(machineWords, func(word string) bool { return strings.Contains(line, word) }) {
				continue
			}
			line = strings.ReplaceAll(line, smartCanonical, "")
			if found := machinePattern.FindString(line); found != "" {
				violations = append(violations, fmt.Sprintf("%s:%d: %q is machine-specific", name, n+1, strings.TrimSpace(found)))
			}
		}
	}
	return violations
}

func TestNothingNamesAMachine(t *testing.T) {
	checkRule(t, machineRule, []ruleCase{
		{"URLs and FHIR paths", map[string]string{"a.md": "GET /personal-demographics/FHIR/R4, see https://digital.nhs.uk/home/page, /address/0/home\n"}, ""},
		{"home", map[string]string{"a.md": "see /ho" + "me/alice/notes\n"}, "machine-specific"},
		{"work", map[string]string{"a.sh": "cd \"/wo" + "rk/main\"\n"}, "machine-specific"},
		{"proxy", map[string]string{"a.sh": "export GO" + "PROXY=x\n"}, "machine-specific"},
		{"registry", map[string]string{"a.yaml": "url: registry" + ".example.com\n"}, "machine-specific"},
	})
}

// isDocument reports whether a file is documentation.
func isDocument(name string) bool {
	return name == "README.md" || name == "CONTRIBUTING.md" || path.Base(name) == "DESIGN.md" || within(name, "docs") && path.Ext(name) == ".md"
}

var (
	goPattern      = regexp.MustCompile("(?s)```go\n(.*?)```")
	fencePattern   = regexp.MustCompile("(?s)```[a-z]*\n(.*?)```")
	codePattern    = regexp.MustCompile("`([^`\n]+)`")
	linkPattern    = regexp.MustCompile(`\]\(([^)#:\s]+)(?:#[^)]*)?\)`)
	pathPattern    = regexp.MustCompile(`^\.{0,2}/?[A-Za-z0-9_.-]+(?:/[A-Za-z0-9_.-]+)*/?$`)
	commandPattern = regexp.MustCompile(`(?:^|[\s;|(&])(?:go run )?(?:\./cmd/vertebra|(?:\./)?vertebra) ([a-z][a-z-]*)\b((?:\s+[^\s;|&]+)*)`)
	flagPattern    = regexp.MustCompile(`(?:^|\s)--([a-z][a-z-]*)`)
	usePattern     = regexp.MustCompile(`(?:Use:\s+|\b(?:[Cc]ommand|[Gg]roup)\()"([a-z-]+)`)
	testPattern    = regexp.MustCompile(`\b((?:Test|Benchmark|Fuzz)[A-Z][A-Za-z0-9_]*)\b`)
)

// documentRule checks that documents name only files, commands, flags and tests that exist.
func documentRule(t *tree) (violations []string) {
	known := namesOf(t)
	for _, name := range t.names {
		if !isDocument(name) {
			continue
		}
		text := t.files[name]
		for _, link := range linkPattern.FindAllStringSubmatch(text, -1) {
			if !t.exists(path.Join(path.Dir(name), link[1])) {
				violations = append(violations, fmt.Sprintf("%s: links to %s, which does not exist", name, link[1]))
			}
		}
		for _, code := range codeOf(text) {
			for _, wrong := range known.wrongIn(t, path.Dir(name), code) {
				violations = append(violations, name+": "+wrong)
			}
		}
	}
	return violations
}

// codeOf returns a document's code spans and the lines of its fenced blocks.
func codeOf(text string) (code []string) {
	for _, fence := range fencePattern.FindAllStringSubmatch(text, -1) {
		code = append(code, strings.Split(fence[1], "\n")...)
	}
	for _, word := range codePattern.FindAllStringSubmatch(fencePattern.ReplaceAllString(text, ""), -1) {
		code = append(code, word[1])
	}
	return code
}

// knownNames holds the names that documents may refer to.
type knownNames struct {
	commands, strings, tests map[string]bool
	files                    map[string]bool // without their folders: "every doc.go"
}

var literalPattern = regexp.MustCompile(`"([a-z][a-z-]*)"`)

// namesOf collects commands and flags from the sources of the command line itself. Any
// literal there may be a flag's name: flags that are added in a loop are known too.
func namesOf(t *tree) knownNames {
	known := knownNames{map[string]bool{"help": true, "completion": true}, map[string]bool{"help": true}, map[string]bool{}, map[string]bool{}}
	for _, name := range t.names {
		known.files[path.Base(name)] = true
	}
	for _, s := range t.sources {
		if s.test {
			for _, id := range declared(s.file) {
				known.tests[id.Name] = true
			}
		} else if within(s.dir, "cmd") {
			for _, use := range usePattern.FindAllStringSubmatch(s.text, -1) {
				known.commands[use[1]] = true
			}
			for _, literal := range literalPattern.FindAllStringSubmatch(s.text, -1) {
				known.strings[literal[1]] = true
			}
		}
	}
	return known
}

// wrongIn reports the unknown names in a piece of code.
func (k knownNames) wrongIn(t *tree, dir, code string) (wrong []string) {
	if command := commandPattern.FindStringSubmatch(code); command != nil {
		if !k.commands[command[1]] {
			wrong = append(wrong, fmt.Sprintf("there is no command %q", "vertebra "+command[1]))
		}
		for _, flag := range flagPattern.FindAllStringSubmatch(command[2], -1) {
			if !k.strings[flag[1]] {
				wrong = append(wrong, fmt.Sprintf("vertebra %s has no flag --%s", command[1], flag[1]))
			}
		}
	}
	for _, test := range testPattern.FindAllStringSubmatch(code, -1) {
		if !k.tests[test[1]] && test[1] != "TestKey" { // which is the shared key of a sandbox's mailboxes
			wrong = append(wrong, fmt.Sprintf("there is no %s", test[1]))
		}
	}
	if isPathHere(t, code) && !t.exists(code) && !t.exists(path.Join(dir, code)) && !k.files[code] {
		wrong = append(wrong, code+" does not exist")
	}
	return wrong
}

// isPathHere reports whether a word looks like a repository path, by its first directory or its extension.
func isPathHere(t *tree, word string) bool {
	if !pathPattern.MatchString(word) || strings.HasPrefix(word, "/") {
		return false
	}
	first, rest, nested := strings.Cut(strings.TrimPrefix(word, "./"), "/")
	if nested && rest != "" && t.exists(first) {
		return true
	}
	switch path.Ext(word) {
	case ".go", ".md", ".proto":
		return true
	}
	return false
}

func TestDocumentsNameOnlyWhatExists(t *testing.T) {
	with := func(text string) map[string]string {
		return map[string]string{
			"README.md": text, "docs/a.md": "", "storage/doc.go": "// Package storage is.\npackage storage\n",
			"cmd/vertebra/a.go":   "package main\n\nvar c = cobra.Command{Use: \"dev --x\"}\n\nfunc f() { flags.Int(\"nodes\", 1) }\n",
			"storage/key_test.go": "package storage\n\nfunc FuzzKey() {}\n",
		}
	}
	checkRule(t, documentRule, []ruleCase{
		{"what is there", with("`storage/`, `storage/doc.go`, every `doc.go`, [a](docs/a.md#top), `vertebra dev --nodes 1`, `FuzzKey`, `n/a`, `application/json`, `GET /a/b.go`\n"), ""},
		{"a block", with("```sh\ngo run ./cmd/vertebra dev --nodes 1 & curl --fail x\n```\n"), ""},
		{"file", with("see `storage/keys.go`\n"), "storage/keys.go does not exist"},
		{"bare file", with("see `keys.go`\n"), "keys.go does not exist"},
		{"link", with("see [b](docs/b.md)\n"), "links to docs/b.md"},
		{"command", with("run `vertebra fly`\n"), `no command "vertebra fly"`},
		{"command in a block", with("```sh\n./vertebra fly\n```\n"), `no command "vertebra fly"`},
		{"flag", with("run `vertebra dev --fast`\n"), "no flag --fast"},
		{"test", with("run `go test -run TestFlight ./storage`\n"), "no TestFlight"},
	})
}

const examplePage = "docs/development/services.md"

// exampleRule checks that each Go block in examplePage appears in api/e2e/example_test.go, where it is compiled and
// run.
func exampleRule(t *tree) (violations []string) {
	for _, block := range goPattern.FindAllStringSubmatch(t.files[examplePage], -1) {
		if !strings.Contains(t.files["api/e2e/example_test.go"], block[1]) {
			first, _, _ := strings.Cut(block[1], "\n")
			violations = append(violations, fmt.Sprintf("%s: the code that begins with %q is not in api/e2e/example_test.go", examplePage, first))
		}
	}
	return violations
}

func TestPageShowsTheExample(t *testing.T) {
	with := func(page string) map[string]string {
		return map[string]string{examplePage: page, "api/e2e/example_test.go": "package api\n\ntype a int\n\ntype b int\n"}
	}
	checkRule(t, exampleRule, []ruleCase{
		{"the same", with("```go\ntype b int\n```\n"), ""},
		{"changed", with("```go\ntype a int\n```\n\n```go\ntype b string\n```\n"), `"type b string" is not in`},
	})
}
