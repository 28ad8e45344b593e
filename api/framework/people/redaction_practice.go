package people

import (
	"strings"
	"time"
)

// OfPracticeRecord returns the redaction for a GP summary or a prescription. Its texts name where the patient collects
// medicines and is treated, and every worker of a practice can open it at a desk. They are therefore struck out even
// for the practice that wrote them.
//
// Any other writer is still spared, because it could upload guesses and see which is struck out. The patient's own
// practice has nothing to guess.
func (c *Redaction) OfPracticeRecord() *Redaction {
	if c == nil {
		return nil
	}
	copied := *c
	copied.practiceRecord = true
	return &copied
}

// sparesTexts reports whether the reader gets the record's texts as they were written.
func (c *Redaction) sparesTexts() bool {
	if !c.parties.include(c.reader) {
		return false
	}
	if !c.practiceRecord || c.parties.Reader || len(c.own) == 0 {
		return true
	}
	// A registration that has an end does not count, so no clock is needed.
	practice := CurrentPractice(c.own[0], time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC))
	return practice == "" || !strings.EqualFold(practice, c.reader.organisation)
}
