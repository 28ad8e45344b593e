package people

import (
	"strings"
	"unicode"
)

// Many names and towns are also clinical words. Striking one out of "white cell count" would damage the result, and the
// gap would reveal the name. This file recognises such uses from the words around them.

// Each list has a space before and after every word.
const (
	// titles introduce a person, whatever follows.
	titles = " mr mrs ms miss mx master dr sir lady dear "
	// placeCues introduce a place or a name. The last is what remains of a struck detail, such as a street.
	placeCues = " in at near from to of name named called withheld "
	// connectives end a clinical term.
	connectives = " a an and are as at but by for from had has have her his in is of on or the their to was were will with "
	// termEndings are the last words of clinical terms, such as "Bristol stool chart" and "Bell's palsy".
	termEndings = " agar anaemia anomaly antibody antigen artery assessment atresia bandage block blood body bodies boot bowel" +
		" brace bundle canal capsule capsules carcinoma catheter cell cells chart chromosome classification coma" +
		" contracture count cream criteria cyst deformity dementia depression diet discharge disease disorder diverticulum" +
		" drain duct dystrophy encephalitis encephalopathy factor fever fistula flu forceps formula fracture frame" +
		" gland grade hernia incision index infection injury lesion ligament line lymphoma manoeuvre matter murmur" +
		" nerve neuroma node nodes nodule oesophagus ointment operation pain palsy paraffin pathway phenomenon pouch" +
		" procedure protocol pulse questionnaire rash reflex regimen repair sarcoma scale score screen sign smear" +
		" solution splint sputum stage stain stool stools syndrome tablet tablets tear tendon test thyroiditis triad" +
		" tube tumour type ulcer urine valve virus wort "
	// ordinaryWords are names and towns that clinical text mostly uses in their ordinary sense, such as "Short of breath".
	ordinaryWords = " back bath black blood blue bone brain brown burn burns child cold cross day deal early eye fair fall" +
		" field fine foot frank free good gray green grey hand head heart high large light little long low major march may" +
		" minor patient pink rash reading red rest rise rose sale severe sharp short small stable stone strong swift ward water" +
		" weeks well wells white will yellow young "
	// contextBytes is how far the words around a match are read, and termWords the most words that follow it in a term.
	contextBytes, termWords = 64, 3
)

// isTerminology reports whether a code system is a clinical terminology, whose displays are clinical terms throughout.
func isTerminology(system string) bool {
	switch system {
	case "http://snomed.info/sct", "http://loinc.org", "https://dmd.nhs.uk", "http://unitsofmeasure.org":
		return true
	}
	return false
}

// inClinicalTerm reports whether the word text[first:last] is used as a clinical word, and not as a name or a place.
func inClinicalTerm(text string, first, last int) bool {
	previous := wordBefore(text, first)
	if isListed(titles, previous) {
		return false
	}
	phrase := text[last:min(len(text), last+contextBytes)]
	if end := strings.IndexAny(phrase, ".,;:!?()<[\n"); end >= 0 {
		phrase = phrase[:end]
	}
	for i, word := range strings.FieldsFunc(phrase, notInWord) {
		if i == termWords || isListed(connectives, word) {
			break
		}
		if isListed(termEndings, word) {
			return true
		}
	}
	return isListed(ordinaryWords, text[first:last]) && !isListed(placeCues, previous)
}

// isOrdinaryPhrase reports whether the name of a street, text[first:last], is used in its ordinary sense, as in "take
// the green inhaler".
func isOrdinaryPhrase(text string, first, last int) bool {
	for word := range strings.FieldsFuncSeq(text[first:last], notInWord) {
		if !isListed(ordinaryWords, word) && !isListed(connectives, word) {
			return false
		}
	}
	return !isListed(placeCues, wordBefore(text, first))
}

// wordBefore returns the last word before an offset, or "".
func wordBefore(text string, offset int) string {
	words := strings.FieldsFunc(text[max(0, offset-contextBytes):offset], notInWord)
	if len(words) == 0 {
		return ""
	}
	return words[len(words)-1]
}

func notInWord(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) }

func isListed(list, word string) bool { return strings.Contains(list, " "+strings.ToLower(word)+" ") }
