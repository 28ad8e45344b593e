package system

import (
	"strings"
	"testing"
)

// follow opens the first link whose text starts with the given words.
func (v *visitor) follow(words string) *visitor {
	v.Helper()
	links := v.all(`href="([^"]*)">` + words)
	if len(links) == 0 {
		v.Fatalf("no link %q in %s", words, v.text)
	}
	return v.open(links[0])
}

// decision returns the fields of the page's form for a change, with a reason.
func (v *visitor) decision(reason string) []string {
	v.Helper()
	fields := v.all(`name="(?:request|seen)" value="([^"]*)"`)
	if len(fields) != 2 {
		v.Fatalf("no form in %s", v.text)
	}
	return []string{"request", fields[0], "seen", fields[1], "reason", reason}
}

func TestBackOfficePages(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	player := fillForPages(t, node)
	const start, kept, merged = "/records/office/", "9995000148", "9995000156"
	v := newVisitor(t, node.base()).open(start+"example", "", "").sees(200, "2 pairs", "999 500 0148 and 999 500 0156")

	clinician := newVisitor(t, node.base()).open("/records/sign-in", "persona", "clinician")
	clinician.open(start, "task", "practice", "practice", "Y12345").sees(403, "Only the back office", "!PENNYCOOK")
	clinician.open(start, "task", "compare", "number", kept).sees(200, "Pairs are missing", "!999 500 0156")
	clinician.open(start, "task", "compare", "number", kept, "other", merged).follow("Keep").
		sees(200, "would be rejected", "R8015", "!Merge the records")

	v.open(start, "task", "compare", "number", kept, "other", "9995000157").sees(400, "not an NHS number")
	v.open(start, "task", "compare", "number", kept, "other", kept).sees(400, "two different")
	v.open(start, "task", "compare", "number", kept, "other", "9995000032").sees(200, "not shown, or none", "!Secret")
	v.open(start, "task", "compare", "number", kept, "other", "9995000024").follow("Keep").sees(200, "has a death")
	v.open(start, "task", "unmerge", "number", kept).sees(200, "not merged into another")

	// A merge needs a reason and the records that were previewed, and a repeated form starts no second operation.
	v.open(start, "task", "compare", "number", kept).follow("Compare").follow("Keep")
	v.open("", v.decision(" ")...).sees(400, "Give a reason")
	player.runSteps(t, `> PATCH /Patient/`+merged+`
> If-Match: W/"1"
> Content-Type: application/json-patch+json
| {"patches":[{"op":"replace","path":"/gender","value":"unknown"}]}
< 200`)
	v.open("", v.decision("case 1")...).sees(409, "a record has changed", "Gender differs")
	page, form := v.url.Path, v.decision("case 1")
	operation := v.open(page, form...).sees(200, "999 500 0156 was merged into 999 500 0148").all(`_operations/([\w-]+)`)
	confirmed := "Confirmed on " + v.all(`Confirmed on ([^.]+)`)[0]
	player.runSteps(t, `> POST //sandbox/v1/clock
| {"advance":"PT3M"}
< 200`)
	if again := v.open(page, form...).sees(200, "was merged", confirmed).all(`_operations/([\w-]+)`); again[0] != operation[0] {
		t.Error("the repeated form started another operation")
	}
	outcome, merge := v.url.Path, page
	v.open(start, "task", "practice", "practice", "Y12345").sees(200, "!999 500 0156")
	v.open(page).sees(200, "These numbers are merged").follow("Undo")
	page, form = v.url.Path, v.decision("case 2")
	outdated := v.open("").decision("case 2")
	for range 2 {
		v.open(page, form...).sees(200, "The merge was undone")
	}
	v.open(outcome).sees(200, "has since been undone", "is a patient of its own", "!Undo this merge")

	// The preview of an undo does not apply to a later merge.
	v.open(merge).open("", v.decision("case 4")...).sees(200, "was merged into")
	v.open(page, outdated...).sees(409, "a record has changed", "now leads to")
	newVisitor(t, "http://"+node.admin+"/console/versions").open("", "number", merged).sees(200, "Merged into "+kept)
	v.open(start+"example", "", "").sees(200, "PENNYCOOK", "!999 500 0156")
	v.open(start, "task", "practice", "practice", "Z99999").sees(200, "Unknown practice")

	// The pages start with the list of all duplicates, which has the reason of a report.
	player.runSteps(t, `> POST //data-quality/v1/Patient/9995000024/duplicates
> Authorization: as user:clinician
> Content-Type: application/json
| {"nhsNumber":"9995000032","reason":"Identified by her son"}
< 204`)
	v.open(start).sees(200, "999 500 0024 and 999 500 0032", "Reported by A83008", "Identified by", "!Secret")
	v.open(start, "task", "compare", "number", "9995000032", "other", "9995000024").sees(200, "Identified by")
	clinician.open(start).sees(200, "!999 500 0024", "!not available")

	// Marguerite and Margaret Okafor are two people.
	v.open(start, "task", "compare", "number", "9995000008", "other", "9995000016")
	pair, twins := v.url.Path, v.decision("twins")
	page = v.follow("Keep").url.Path
	form = v.decision("one person")
	v.open(pair, twins...).sees(200, "Recorded as two people")
	v.open(page, form...).sees(409, "Nothing was changed", "has recorded that these are two people")
	v.open(pair).sees(200, "has recorded that these are two people")
	v.open(start, "task", "compare", "number", "9995000008").sees(200, "1 pair", "!999 500 0016")
	v.open(start, "task", "compare", "number", "9995000008", "other", "9995000016").follow("Keep").
		sees(200, "has recorded that these are two people")
	v.open(start, "task", "compare", "number", "9995000008", "other", "9995000024")
	v.open("", v.decision("namesakes")...).sees(200, "Recorded as two people")
	v.open(start, "task", "compare", "number", "9995000008").sees(200, "!999 500 0024")

	// A new identity's summary is withheld until its text is released.
	player.runSteps(t, `> POST //identity/FHIR/R4/Patient/$new-identity
> Authorization: as user:backoffice
> Content-Type: application/fhir+json
| {"resourceType":"Parameters","parameter":[{"name":"patient","valueReference":{"reference":"Patient/9995000008"}},
| {"name":"cause","valueCode":"adoption"},{"name":"reason","valueString":"case 3"},{"name":"patient-details",
| "resource":{"resourceType":"Patient","name":[{"use":"usual","family":"Thorne","given":["Ada"]}]}}]}
< 200`)
	record := clinician.open("/records/", "q", "ada thorne 14 3 62").follow("<bdi>THORNE").open("", "ground", "agreed").
		sees(200, "!Penicillin", "Allergies: Text of the GP summary is withheld until it has been reviewed", "!none listed")
	number := record.all(`<span class="number">([^<]*)`)[0]
	v.open(start, "task", "review", "number", number, "reason", "case 3").sees(200, "withheld from the new identity")
	var item string
	for _, one := range strings.Split(v.html, `name="item" value="`)[1:] {
		if strings.Contains(one, "Penicillin") {
			item = one[:strings.IndexByte(one, '"')]
		}
	}
	page, form = v.url.Path, []string{"item", item, "reason", "case 3", "text", "Penicillin: rash"}
	v.open(page, append(form, "decision", "release")...).sees(400, "Nothing was changed", "Penicillin: rash")
	v.open(page, append(form, "decision", "edit")...).sees(200, "Your decision was recorded")
	record.open("").sees(200, "Penicillin: rash", "!Latex")

	for _, secret := range []string{kept, merged, "Pennycook"} {
		if strings.Contains(node.log.String(), secret) {
			t.Errorf("the log has %s", secret)
		}
	}
}
