package trickle

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func TestStateOfAMessage(t *testing.T) {
	type count struct {
		mailbox copies
		queues  Queues
		want    State
	}
	empty := NewQueues(nil, true)
	holding := NewQueues([]apitypes.QueueEntry{{Subject: "s"}}, true)
	long := NewQueues([]apitypes.QueueEntry{{Recipients: []apitypes.QueueRecipient{{Address: "r"}}}}, true)
	for name, test := range map[string]struct {
		isAccepted bool
		counts     []count // lossDelay apart
	}{
		"queued for long":      {true, []count{{copies{}, holding, Waiting}, {nil, holding, Waiting}, {copies{"m": 1}, holding, Delivered}}},
		"dropped on its way":   {true, []count{{copies{}, empty, Waiting}, {copies{}, empty, Lost}}},
		"missed while moving":  {true, []count{{copies{}, empty, Waiting}, {copies{}, holding, Waiting}, {copies{}, empty, Waiting}}},
		"in a long queue":      {true, []count{{copies{}, long, Waiting}, {copies{}, long, Waiting}}},
		"removed":              {true, []count{{copies{"m": 1}, empty, Delivered}, {copies{}, holding, Lost}}},
		"doubled":              {true, []count{{copies{"m": 2}, empty, Doubled}}},
		"unreachable mailbox":  {true, []count{{copies{"m": 1}, empty, Delivered}, {nil, empty, Unknown}}},
		"unreachable queue":    {true, []count{{copies{}, Queues{}, Unknown}, {copies{}, Queues{}, Unknown}}},
		"sent without a reply": {false, []count{{copies{}, empty, Unsent}, {copies{}, empty, Unsent}, {copies{"m": 1}, empty, Delivered}}},
	} {
		m := Message{id: "m", subject: "s", recipient: "r", isAccepted: test.isAccepted}
		now := time.Now()
		for i, c := range test.counts {
			m.update(c.mailbox, c.queues, now.Add(time.Duration(i)*lossDelay))
			if m.State != c.want {
				t.Errorf("%s, count %d: got state %d, want %d", name, i+1, m.State, c.want)
			}
		}
	}
}
