package officelevel

import (
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh/domain"
)

// SuggestFinalizing returns e, a refusal for lack of room within domain.Limits, with the advice to raise them. It
// returns e unchanged if the company is already finalized.
func SuggestFinalizing(state *domain.Machine, e *apitypes.Error) *apitypes.Error {
	switch {
	case state.IsFinalized():
		return e
	case e.NextStep == "":
		return e.WithNext("%v", FinalizingAdvice())
	}
	return e.WithNext("%v %v", e.NextPhrase(), FinalizingAdvice())
}

// FinalizingAdvice returns the sentence that SuggestFinalizing adds.
func FinalizingAdvice() *phrase.Message {
	return phrase.New("A company administrator can raise this limit: posthouse update finalize")
}
