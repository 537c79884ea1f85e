// Package settingtest helps the fake companies of unit tests to implement setting.Company.
package settingtest

import (
	"context"

	"posthouse/mesh/domain"
)

// Update implements setting.Company.Update for a test with one writer. It calls build twice, as a conflict would, so that
// a build function that cannot be repeated fails the test.
func Update(ctx context.Context, propose func(context.Context, domain.Body) (domain.Result, error),
	build func() (domain.Body, error)) (domain.Result, error) {
	_, _ = build() // the attempt that lost
	body, err := build()
	if body == nil || err != nil {
		return domain.Result{}, err
	}
	return propose(ctx, body)
}
