package system

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"vertebra/lab/doctest"
)

var (
	shellPattern  = regexp.MustCompile("(?s)```(?:sh|console)\n(.*?)```")
	inlinePattern = regexp.MustCompile("`((?:\\./)?vertebra [^`\n]+)`")
	// tokenPattern matches a shell word, a command terminator or a comment.
	tokenPattern  = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|[^\s|;&>"'#])+|[|;&>\n]|#.*`)
	metricPattern = regexp.MustCompile(`\bvertebra_[a-z]+_[a-z_]+[a-z]\b`)
)

// documentedCommands returns the arguments of each vertebra command in a page's shell blocks and inline code.
func documentedCommands(text string) (commands [][]string) {
	var shell strings.Builder
	for _, block := range shellPattern.FindAllStringSubmatch(text, -1) {
		shell.WriteString(strings.ReplaceAll(block[1], "\\\n", " "))
	}
	for _, code := range inlinePattern.FindAllStringSubmatch(shellPattern.ReplaceAllString(text, ""), -1) {
		shell.WriteString(strings.ReplaceAll(code[1], `\|`, "|") + "\n")
	}
	var words []string
	for _, token := range tokenPattern.FindAllString(shell.String(), -1) {
		if !strings.ContainsAny(token[:1], "|;&>\n#") {
			words = append(words, token)
			continue
		}
		if at := slices.IndexFunc(words, isProgram); at >= 0 && !slices.ContainsFunc(words[:at], isCommand) {
			commands = append(commands, words[at+1:])
		}
		words = nil
	}
	return commands
}

func isProgram(word string) bool { return word == "vertebra" || word == "./vertebra" }

// isCommand reports whether a word before "vertebra" is itself a command, and not a prompt, assignment or shell
// keyword.
func isCommand(word string) bool {
	return word != "$" && word != "do" && !strings.Contains(word, "=")
}

func TestDocumentedCommandsParse(t *testing.T) {
	count := 0
	for name, text := range doctest.Pages(t) {
		for _, command := range documentedCommands(text) {
			count++
			if err := parses(command); err != nil && !errors.Is(err, pflag.ErrHelp) {
				t.Errorf("%s: vertebra %s: %v", name, strings.Join(command, " "), err)
			}
		}
	}
	if count < 100 {
		t.Errorf("only %d commands found", count)
	}
	wrong := documentedCommands("```sh\nvertebra cluster fly  # a comment\nX=1 ./vertebra cluster drain | cat\n$ vertebra cluster \\\n  status --fast\n```\nand `vertebra serve extra`")
	if len(wrong) != 4 {
		t.Errorf("found %q", wrong)
	}
	for _, command := range wrong {
		if parses(command) == nil {
			t.Errorf("vertebra %s parses: the test would find nothing", strings.Join(command, " "))
		}
	}
}

func TestDocumentedMetricsExist(t *testing.T) {
	declared, pages := declaredMetrics(t), doctest.Pages(t)
	for _, name := range []string{"alerts.yaml", "dashboard.json"} {
		pages[name] = deployFile(t, name)
	}
	for page, text := range pages {
		for _, name := range metricPattern.FindAllString(text, -1) {
			family := regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, "")
			if declared[family].kind != "histogram" && declared[name].kind == "" {
				t.Errorf("%s: nothing makes %s", page, name)
			}
		}
	}
}

// A code span that begins with a flag must name one that some command has.
func TestDocumentedFlagsExist(t *testing.T) {
	known := map[string]bool{"help": true}
	for _, cmd := range subcommands(newTestProgram().RootCommand()) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { known[f.Name] = true })
	}
	pattern := regexp.MustCompile("`--([a-z][a-z0-9-]*)")
	for name, text := range doctest.Pages(t) {
		for _, match := range pattern.FindAllStringSubmatch(text, -1) {
			if !known[match[1]] {
				t.Errorf("%s: no command has the flag --%s; write another tool's flag with its command", name, match[1])
			}
		}
	}
}
