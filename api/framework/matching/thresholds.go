package matching

// allowsNumber is the threshold for an NHS number without a birth date.
func (c Comparison) allowsNumber() bool { return !c.namesContradict() && c.gender != conflict }

// confirmsNumber is the threshold of the cross-check. A birth date that only nearly agrees needs the support of a name.
func (c Comparison) confirmsNumber() bool {
	if c.birth == equal {
		return !c.namesContradict()
	}
	return c.birth.agrees() && c.allowsNumber() && max(c.family, c.firstGiven) >= soundsAlike
}

// namesContradict reports whether the names outweigh an NHS number. Family names change, so one counts only where the
// record has no given name to compare, and the postcode does not agree either.
func (c Comparison) namesContradict() bool {
	return c.anyGiven == conflict || c.anyGiven == notRecorded && c.family == conflict && c.postcode != equal
}

// isLoose reports whether the names or the birth date could describe another person better.
func (c Comparison) isLoose() bool {
	return c.nameDiffers() || c.birth.differs() || c.firstGiven == equal && c.givenDistance != exact ||
		c.further == conflict
}

// nameDiffers reports whether a family name or first given name that the client sent is not exactly the person's.
func (c Comparison) nameDiffers() bool { return c.family.differs() || c.firstGiven.differs() }

// isExcluded reports whether a search hit is not even a rival of the others. Either the search has mistaken a
// placeholder for a name, or the postcode is not the person's and a name or the NHS number differs too.
func (c Comparison) isExcluded() bool {
	return c.number != equal && (c.family == notRecorded || c.firstGiven == notRecorded) ||
		c.postcode.differs() && (c.number == conflict || c.nameDiffers())
}

// linkDoubt is the threshold of traces and submissions for a search hit. It returns the reason not to match, or "".
// Without the person's NHS number or postcode, it needs both names, with at most one misspelling between them.
func (c Comparison) linkDoubt() Doubt {
	switch {
	case c.number == equal:
		return ""
	case c.further == conflict:
		return DoubtFurtherNames
	case c.postcode != equal && c.familyDistance.plus(c.givenDistance) == far:
		return DoubtPostcode
	}
	return ""
}

// outranks reports whether the further given names choose this person over a rival whom nothing else favours.
func (c Comparison) outranks(rival Comparison) bool {
	switch {
	case rival.sameGivens, rival.number > c.number, rival.family > c.family, rival.firstGiven > c.firstGiven:
		return false
	case rival.postcode == equal && c.postcode != equal:
		return false
	case c.further.agrees():
		return c.sameGivens || c.further > rival.further && c.givenDistance == exact
	}
	// The client may have left out the rival's further names, but hardly those of a patient at the same postcode.
	return c.sameGivens && c.postcode == equal && rival.postcode == equal && rival.givenDistance == exact
}

// isCertain is the threshold of the grade "certain", for a person whom one of the first two steps has matched.
func (c Comparison) isCertain() bool {
	return c.gender != conflict && c.further != conflict && c.number != conflict
}

// deathDoubts is the threshold for recording a death. It returns the conditions that fail.
func (c Comparison) deathDoubts(restricted bool) (doubts []Doubt) {
	add := func(doubt Doubt, applies bool) {
		if applies {
			doubts = append(doubts, doubt)
		}
	}
	add(DoubtSex, c.gender == conflict)
	add(DoubtFurtherNames, !c.further.isUnknown() && c.further < soundsAlike)
	if c.number == notSent {
		add(DoubtGivenName, c.firstGiven != equal) // twins often have names that sound alike
		add(DoubtFamilyName, c.family.isUnknown())
		add(DoubtPostcode, !restricted && c.postcode != equal)
		add(DoubtRestricted, restricted)
		return doubts
	}
	add(DoubtNumber, c.number != equal)
	unnamed := c.bothUnnamed && c.family == equal && c.birth == equal
	add(DoubtGivenName, !c.firstGiven.agrees() && !unnamed)
	add(DoubtFamilyName, !c.family.agrees() && c.postcode != equal)
	return doubts
}

// IsPossibleDuplicate is the threshold of data quality for two records that a search finds similar: one would be traced
// to the other, and they are not known to be separate births.
func (c Comparison) IsPossibleDuplicate() bool { return c.linkDoubt() == "" && !c.IsAnotherPerson() }

// IsAnotherPerson is the threshold of creates, which a similar patient prevents unless a detail tells the two apart.
func (c Comparison) IsAnotherPerson() bool {
	return c.birthOrder == conflict || c.mother == conflict || c.further == conflict
}
