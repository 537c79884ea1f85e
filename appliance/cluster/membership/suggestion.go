package membership

import (
	"context"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/apitypes"
)

// SuggestJoin implements api.SuggestJoin.
func (ms *Members) SuggestJoin(ctx context.Context) (apitypes.JoinSuggestion, error) {
	if ms.cl.Record.Get().Member {
		return apitypes.JoinSuggestion{}, nil
	}
	return join.Suggest(ctx, ms.cl.Env, ms.cl.Config.Host), nil
}
