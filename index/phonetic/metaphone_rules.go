package phonetic

// next returns the sound that begins at the cursor. In each rule of this file, the first case that applies decides.
func (c cursor) next() sound {
	switch letter := c.word[c.pos : c.pos+1]; letter {
	case "F", "K", "N":
		return both(letter, c.absorb(letter))
	case "B":
		return both("P", c.absorb(letter))
	case "Q":
		return both("K", c.absorb(letter))
	case "V":
		return both("F", c.absorb(letter))
	case "C":
		return c.soundOfC()
	case "D":
		return c.soundOfD()
	case "G":
		return c.soundOfG()
	case "H":
		return c.soundOfH()
	case "J":
		return c.soundOfJ()
	case "L":
		return c.soundOfL()
	case "M":
		return c.soundOfM()
	case "P":
		return c.soundOfP()
	case "R":
		return c.soundOfR()
	case "S":
		return c.soundOfS()
	case "T":
		return c.soundOfT()
	case "W":
		return c.soundOfW()
	case "X":
		return c.soundOfX()
	case "Z":
		return c.soundOfZ()
	}
	if c.pos == 0 { // a vowel counts only at the start
		return both("A", 1)
	}
	return silent(1)
}

func (c cursor) soundOfC() sound {
	switch {
	case c.has(0, "CH"):
		return c.soundOfCH()
	case c.pos == 0 && c.has(0, "CAESAR"):
		return both("S", 2)
	case c.has(0, "CZ") && !c.has(-2, "WICZ"):
		return sound{"S", "X", 2}
	case c.has(1, "CIA"):
		return both("X", 3)
	case c.has(0, "CC") && !(c.pos == 1 && c.wordBegins("M")):
		return c.soundOfCC()
	case c.oneOf(1, "KGQ"):
		return both("K", 2)
	case c.has(0, "CIO", "CIE", "CIA"):
		return sound{"S", "X", 2}
	case c.oneOf(1, "IEY"):
		return both("S", 2)
	case c.has(1, "CE", "CI"):
		return both("K", 1)
	}
	return both("K", c.absorb("C"))
}

func (c cursor) soundOfCC() sound {
	switch {
	case !c.oneOf(2, "IEH") || c.has(2, "HU"):
		return both("K", 2)
	case c.pos == 1 && c.wordBegins("A"), c.has(-1, "UCCEE", "UCCES"):
		return both("KS", 3)
	}
	return both("X", 3)
}

func (c cursor) soundOfCH() sound {
	germanic := c.pos > 1 && !c.vowel(-2) && c.has(-1, "A") && (!c.oneOf(2, "IE") || c.has(-2, "BACHER", "MACHER"))
	greek := c.pos == 0 && c.has(2, "ARAC", "ARIS", "OR", "YM", "IA", "EM") && !c.has(2, "ORE")
	switch {
	case germanic, greek, c.has(2, "IA"):
		return both("K", 2)
	case c.pos > 0 && c.has(2, "AE"):
		return sound{"K", "X", 2}
	case c.wordBegins("SCH", "MC"), c.has(-2, "ORCHES", "ARCHIT", "ORCHID"), c.oneOf(2, "TS"):
		return both("K", 2)
	case (c.pos == 0 || c.oneOf(-1, "AOUE")) && (c.oneOf(2, "LRNMBHFVW") || c.last(1)):
		return both("K", 2)
	case c.pos == 0:
		return both("X", 2)
	}
	return sound{"X", "K", 2}
}

func (c cursor) soundOfD() sound {
	switch {
	case c.has(0, "DGI", "DGE", "DGY"):
		return both("J", 3)
	case c.has(0, "DG"):
		return both("TK", 2)
	}
	return both("T", c.absorb("TD"))
}

func (c cursor) soundOfG() sound {
	switch {
	case c.has(0, "GH"):
		return c.soundOfGH()
	case c.has(0, "GN"):
		return c.soundOfGN()
	case c.has(0, "GLI") && !c.slavicOrGermanic():
		return sound{"KL", "L", 2}
	case c.pos == 0 && c.has(1, "Y", "ES", "EP", "EB", "EL", "EY", "IB", "IL", "IN", "IE", "EI", "ER"):
		return sound{"K", "J", 2}
	case c.has(1, "ER", "Y") && !c.wordBegins("DANGER", "RANGER", "MANGER") && !c.has(-1, "E", "I", "RGY", "OGY"):
		return sound{"K", "J", 2}
	case !c.oneOf(1, "EIY") && !c.has(-1, "AGGI", "OGGI"):
		return both("K", c.absorb("G"))
	case c.wordBegins("SCH"), c.has(1, "ET"):
		return both("K", 2)
	case c.has(1, "IER"): // the published rule applies only at the end of a word
		return both("J", 2)
	}
	return sound{"J", "K", 2}
}

func (c cursor) soundOfGH() sound {
	switch {
	case c.pos == 0 && c.has(2, "I"):
		return both("J", 2)
	case !c.vowel(-1):
		return both("K", 2)
	case c.oneOf(-2, "BHD"), c.oneOf(-3, "BHD"), c.oneOf(-4, "BH"), c.has(-1, "I"):
		return silent(2)
	case c.has(-1, "U") && c.oneOf(-3, "CGLRT"):
		return both("F", 2)
	}
	return both("K", 2)
}

func (c cursor) soundOfGN() sound {
	switch {
	case c.slavicOrGermanic():
		return both("KN", 2)
	case c.pos == 1 && c.vowel(-1):
		return sound{"KN", "N", 2}
	case c.has(2, "EY"):
		return both("KN", 2)
	}
	return sound{"N", "KN", 2}
}

func (c cursor) soundOfH() sound {
	if (c.pos == 0 || c.vowel(-1)) && c.vowel(1) {
		return both("H", 2)
	}
	return silent(1)
}

func (c cursor) soundOfJ() sound {
	letters := c.absorb("J")
	switch {
	case c.word == "JOSE":
		return both("H", 1)
	case c.has(0, "JOSE"), c.vowel(-1) && c.oneOf(1, "AO") && !c.slavicOrGermanic():
		return sound{"J", "H", 1}
	case c.pos == 0:
		return sound{"J", "A", letters}
	case c.last(0):
		return sound{"J", " ", 1} // stored codes have this space
	case c.oneOf(1, "LTKSNMBZ"), c.oneOf(-1, "SKL"):
		return silent(letters)
	}
	return both("J", letters)
}

func (c cursor) soundOfL() sound {
	end := cursor{c.word, len(c.word)}
	spanishEnding := end.has(-2, "AS", "OS") || end.oneOf(-1, "AO")
	if c.last(2) && c.has(-1, "ILLO", "ILLA", "ALLE") || spanishEnding && c.has(-1, "ALLE") {
		return sound{"L", "", 2}
	}
	return both("L", c.absorb("L"))
}

func (c cursor) soundOfM() sound {
	if c.has(-1, "UMB") && (c.last(1) || c.has(2, "ER")) {
		return both("M", 2)
	}
	return both("M", c.absorb("M"))
}

func (c cursor) soundOfP() sound {
	if c.has(0, "PH") {
		return both("F", 2)
	}
	return both("P", c.absorb("PB"))
}

func (c cursor) soundOfR() sound {
	if c.last(0) && c.has(-2, "IE") && !c.has(-4, "ME", "MA") && !c.slavicOrGermanic() {
		return sound{"", "R", 1}
	}
	return both("R", c.absorb("R"))
}

func (c cursor) soundOfS() sound {
	switch {
	case c.has(-1, "ISL", "YSL"):
		return silent(1)
	case c.pos == 0 && c.has(0, "SUGAR"):
		return sound{"X", "S", 1}
	case c.has(1, "HEIM", "HOEK", "HOLM", "HOLZ"):
		return both("S", 2)
	case c.has(0, "SH"):
		return both("X", 2)
	case c.has(0, "SIO", "SIA") && c.slavicOrGermanic():
		return both("S", 3)
	case c.has(0, "SIO", "SIA"):
		return sound{"S", "X", 3}
	case c.pos == 0 && c.oneOf(1, "MNLW"), c.has(0, "SZ"):
		return sound{"S", "X", c.absorb("Z")}
	case c.has(0, "SC"):
		return c.soundOfSC()
	case c.last(0) && c.has(-2, "AI", "OI"):
		return sound{"", "S", 1}
	}
	return both("S", c.absorb("S"))
}

func (c cursor) soundOfSC() sound {
	switch {
	case c.oneOf(2, "IEY"):
		return both("S", 3)
	case !c.has(2, "H"), c.has(3, "OO", "UY", "ED", "EM"):
		return both("SK", 3)
	case c.has(3, "ER", "EN"):
		return sound{"X", "SK", 3}
	case c.pos == 0 && !c.vowel(3) && !c.has(3, "W"):
		return sound{"X", "S", 3}
	}
	return both("X", 3)
}

func (c cursor) soundOfT() sound {
	switch {
	case c.has(0, "TION", "TIA", "TCH"):
		return both("X", 3)
	case !c.has(0, "TH", "TTH"):
		return both("T", c.absorb("TD"))
	case c.has(2, "OM", "AM"), c.wordBegins("SCH"):
		return both("T", 2)
	}
	return sound{"0", "T", 2}
}

func (c cursor) soundOfW() sound {
	switch {
	case c.has(0, "WR"):
		return both("R", 2)
	case c.pos == 0 && c.vowel(1):
		return sound{"A", "F", 1}
	case c.pos == 0 && c.has(0, "WH"):
		return both("A", 1)
	case c.last(0) && c.vowel(-1), c.has(-1, "EWSKI", "EWSKY", "OWSKI", "OWSKY"), c.wordBegins("SCH"):
		return sound{"", "F", 1}
	case c.has(0, "WICZ", "WITZ"):
		return sound{"TS", "FX", 4}
	}
	return silent(1)
}

func (c cursor) soundOfX() sound {
	switch {
	case c.pos == 0:
		return both("S", 1)
	case c.last(0) && c.has(-2, "AU", "OU"):
		return silent(1)
	}
	return both("KS", c.absorb("CX"))
}

func (c cursor) soundOfZ() sound {
	switch {
	case c.has(0, "ZH"):
		return both("J", 2)
	case c.has(1, "ZO", "ZI", "ZA"), c.pos > 0 && !c.has(-1, "T") && c.slavicOrGermanic():
		return sound{"S", "TS", c.absorb("Z")}
	}
	return both("S", c.absorb("Z"))
}
