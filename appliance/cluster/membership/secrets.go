package membership

import (
	"context"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh/domain"
)

// SecretsPart returns the task that keeps secrets sealed to exactly the nodes that may read them.
func (el *Elections) SecretsPart() part.Part {
	return part.Part{
		Name: "secrets",
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Nodes|domain.Users|domain.Admins|domain.Secrets) != 0 {
				el.reseal.Notify()
			}
		},
		Tasks: []task.Task{{Name: "resealing of secrets", Wake: &el.reseal, Step: el.resealSecrets}},
	}
}

// resealSecrets is the step of SecretsPart. The command that changes a home office or the candidates usually reseals
// the affected secrets itself. That leaves three cases: more users than fit into one command, concurrent commands, and
// the promotion of a node that could not open every secret. Machine.PlanReseal decides which node repairs them.
func (el *Elections) resealSecrets(ctx context.Context) (time.Duration, error) {
	cl, master := el.cl, el.cl.Offices.Master()
	if master == 0 {
		return task.UntilWoken, nil
	}
	repair, err := cl.state.PlanReseal(master)
	if err == nil && repair == nil {
		return task.UntilWoken, nil
	}
	if err == nil {
		_, err = cl.ProposeAs(ctx, cl.actor(), repair)
	}
	if err != nil && ctx.Err() == nil { // not returned, because losing the master is no reason for an alert
		cl.logger("secrets").Warn("could not reseal secrets", "err", err)
		return 10 * time.Second, nil
	}
	return time.Second, nil // there may be more
}
