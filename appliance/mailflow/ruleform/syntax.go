package ruleform

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
)

const conditionCode = "mail-rule.condition"

// These recognize the syntax of other products, but not literal texts such as "***SPAM***", "[External]" or "US$".
var (
	wildcard = regexp.MustCompile(`(^|[^*])\*($|[^*])|^%.+%$`)
	regex    = regexp.MustCompile(`^\^|[a-z)\]]\$$|^/[^/]+/i?$|\.\+|\(\?[a-z:]|\\\.|^\\b|\\[bdsw]($|[+{ ])|\[(a-z|A-Z|0-9)`)
	quoted   = regexp.MustCompile(`^["“„].+["”“]$`)

	alternatives = regexp.MustCompile(`[^\s|]\|[^\s|]|\p{Ll}.* (OR|AND|\|\|) `)
	wordList     = regexp.MustCompile(`^\pL+( ?[,;] ?\pL+)+$`)
	salutation   = regexp.MustCompile(`^\p{Lu}\p{Ll}+, \p{Ll}+$|^(Hello|Hi|Hey|Thanks|Welcome|Hallo|Danke|Ahoj|Děkuji), \pL+$`)
	starRating   = regexp.MustCompile(`\b\d\*( |$)`)
	// partyList matches several addresses, domains or full names. "Novak, Eva" is one name.
	partyList = regexp.MustCompile(`@.*[\s,].*@|;.|\w\.\w\w+(,? or |[\s,]+)\S+\.\w\w|^[^,]+ [^,]+, ?[^, ]+ [^,.]+$|,.+,[^.]+$`)

	domainWildcard = regexp.MustCompile(`^(?:(?:\.?\*|%)(@)|\*?@?\*(\.)|@(\.))([\pL\d.-]+)$`)
	ipAddress      = regexp.MustCompile(`^\d+(\.\d+){3}(/\d+)?$`)
	wholeAddress   = regexp.MustCompile(`^[^@\s<>]*@[^@\s<>]+\.[^@\s<>]+$`)
	fieldName      = regexp.MustCompile(`^[\w.$+-]+ *$`)
	// extension matches "docm", "*.docm" and "tar.gz", but not a file name such as "invoice.pdf".
	extension = regexp.MustCompile(`^(\*?\.([\w+-]+\.)*|\*?(\w{1,4}\.)*)\w[\w+-]*$`)
)

// These decide what is refused. They must accept every condition that has worked in a release.
var (
	possibleField      = regexp.MustCompile(`^[!-)+-9;<>-~]+ *(:|$)`) // RFC 5322 section 2.2, without "*" and "="
	possibleExtensions = regexp.MustCompile(`^(\*?\.?\w[\w.+-]*[, ]*)+$`)
	possibleAddress    = regexp.MustCompile(`^("[^"]*"|[^\s,;<>\\])+$`) // or a part of one
)

// IsWholeAddress reports whether the text of a condition is an address or "@domain", as opposed to a part of one.
func IsWholeAddress(text string) bool { return wholeAddress.MatchString(text) }

// EncodeDomain returns an address or "@domain" with an international domain in its ASCII form (RFC 5891). Any other text
// is unchanged.
func EncodeDomain(text string) string {
	local, domain, _ := strings.Cut(text, "@")
	if IsASCII(domain) || len(domain) > mesh.MaxDomainLen || !IsWholeAddress(text) {
		return text
	}
	return local + "@" + mesh.DomainKey(domain)
}

// IsASCII reports whether a text has only ASCII characters.
func IsASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII })
}

// SyntaxErrors returns the results of CheckSyntax for a stored rule, which an earlier version may have accepted.
func SyntaxErrors(r apitypes.CompanyRule) (all []*apitypes.Error) {
	for _, c := range r.Conditions {
		if err := CheckSyntax(c); err != nil {
			all = append(all, err)
		}
	}
	return all
}

// SaveWarning returns the advice for the author of a rule that was just saved, or nil. It is a guess, so it is not repeated later.
func SaveWarning(r apitypes.CompanyRule) *phrase.Message {
	var warning *phrase.Message
	for _, c := range slices.Backward(r.Conditions) {
		if advice := Advise(c); advice != nil && canWork(c) {
			rest := cmp.Or(warning, phrase.New("If you mean exactly this text, no change is needed."))
			warning = phrase.New("%v %v", advice.TextPhrase(), rest)
		}
	}
	return warning
}

// CheckSyntax returns an error that names the right form if a condition of a company rule cannot work. Otherwise it returns nil.
func CheckSyntax(c apitypes.RuleCondition) *apitypes.Error {
	if canWork(c) {
		return nil
	}
	return Advise(c)
}

// canWork reports whether real mail can have the literal text of a condition.
func canWork(c apitypes.RuleCondition) bool {
	switch what := rules.What(c.Kind); what {
	case rules.From, rules.To:
		if domainWildcard.MatchString(c.Text) || EncodeDomain(c.Text) != c.Text {
			return false
		}
		searchesWholeField := what == rules.From && !IsWholeAddress(c.Text)
		return searchesWholeField || possibleAddress.MatchString(c.Text)
	case Header:
		return possibleField.MatchString(c.Text)
	case Attachment:
		return possibleExtensions.MatchString(c.Text)
	}
	return true
}

// Advise names the right form if a condition may not match what its author means, such as a pattern or a list. Otherwise it returns nil.
func Advise(c apitypes.RuleCondition) *apitypes.Error {
	switch rules.What(c.Kind) {
	case rules.From, rules.To:
		return checkParty(c)
	case rules.Subject, rules.Body:
		if wordList.MatchString(c.Text) && !salutation.MatchString(c.Text) {
			return listError(c.Text)
		}
		return checkLiteral(c.Text)
	case Header:
		return checkHeader(c.Text)
	case Attachment:
		return checkExtensions(c.Text)
	}
	return nil
}

func checkLiteral(text string) *apitypes.Error {
	withoutRatings := starRating.ReplaceAllString(text, " ")
	switch {
	case wildcard.MatchString(withoutRatings), regex.MatchString(text), quoted.MatchString(text):
		return apitypes.Errorf(apitypes.Usage, conditionCode,
			"“%s” looks like a pattern. Enter only the text to find, without wildcards, regular expressions or quotation marks.", text)
	case alternatives.MatchString(text):
		return listError(text)
	}
	return nil
}

func listError(text string) *apitypes.Error {
	return apitypes.Errorf(apitypes.Usage, conditionCode,
		"“%s” looks like a list. Add a condition for each item, and choose whether any or all of them must match.", text)
}

func replacementError(text, replacement string) *apitypes.Error {
	return apitypes.Errorf(apitypes.Usage, conditionCode, "“%s” does not work as a condition. Enter “%s” instead.", text, replacement)
}

func checkParty(c apitypes.RuleCondition) *apitypes.Error {
	if parts := domainWildcard.FindStringSubmatch(c.Text); parts != nil {
		return replacementError(c.Text, strings.Join(parts[1:], ""))
	}
	if partyList.MatchString(c.Text) {
		return listError(c.Text)
	}
	if err := checkLiteral(c.Text); err != nil {
		return err
	}

	if !canNameParty(c) {
		return apitypes.Errorf(apitypes.Usage, conditionCode,
			"“%s” is not a plain address. Enter one such as anna@partner.com, or a domain such as @partner.com.", c.Text)
	}
	if encoded := EncodeDomain(c.Text); encoded != c.Text {
		return replacementError(c.Text, encoded)
	}
	return nil
}

func canNameParty(c apitypes.RuleCondition) bool {
	isRecipient := rules.What(c.Kind) == rules.To
	isDomain := strings.Contains(c.Text, ".") && !strings.Contains(c.Text, " ")

	switch {
	case IsWholeAddress(c.Text):
		address := c.Text
		if address[0] == '@' {
			address = "postmaster" + address
		}
		_, err := mesh.ParseAddress(address)
		return err == nil && !strings.Contains(address, "?") && !strings.HasSuffix(address, ".")
	case strings.ContainsAny(c.Text, "<>"), ipAddress.MatchString(c.Text):
		return false
	case isDomain && !IsASCII(c.Text): // only the search for look-alikes decodes domains
		return !isRecipient && !c.Not
	}
	return !isRecipient || !strings.ContainsAny(c.Text, " ,") // the envelope has no names
}

func checkHeader(text string) *apitypes.Error {
	name, value, _ := strings.Cut(text, ":")
	if !fieldName.MatchString(name) {
		return apitypes.Errorf(apitypes.Usage, conditionCode, "Enter a header condition as the field's name and a text, such as X-Mailer: Shop.")
	}
	return checkLiteral(strings.TrimSpace(value))
}

func checkExtensions(text string) *apitypes.Error {
	words := strings.Fields(strings.ReplaceAll(text, ",", " "))
	isValid := len(words) > 0
	for _, word := range words {
		isValid = isValid && extension.MatchString(word)
	}

	if !isValid {
		return apitypes.Errorf(apitypes.Usage, conditionCode, "Enter attachment types as file extensions, such as docm, xlsm.")
	}
	return nil
}
