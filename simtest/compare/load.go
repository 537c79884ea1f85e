package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// withWorkers shares the jobs 0 to jobs-1 among concurrent workers, and returns the first error. A worker gets its jobs from next.
// No further jobs start after an error.
func withWorkers(workers, jobs int, work func(worker int, next func() (job int, ok bool)) error) error {
	var taken atomic.Int64
	next := func() (int, bool) {
		job := int(taken.Add(1)) - 1
		return job, job < jobs
	}
	errs := make([]error, workers)
	var running sync.WaitGroup
	for worker := range workers {
		running.Go(func() {
			if errs[worker] = work(worker, next); errs[worker] != nil {
				taken.Store(int64(jobs))
			}
		})
	}
	running.Wait()
	return cmp.Or(errs...)
}

// inParallel is withWorkers for workers that have no state.
func inParallel(workers, jobs int, do func(job int) error) error {
	return withWorkers(workers, jobs, func(_ int, next func() (int, bool)) error {
		for job, ok := next(); ok; job, ok = next() {
			if err := do(job); err != nil {
				return err
			}
		}
		return nil
	})
}

func perSecond(count int, elapsed time.Duration) float64 { return float64(count) / elapsed.Seconds() }

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// load is mail to send over SMTP.
type load struct {
	sessions  int
	messages  int
	sizeBytes int
	// rate is in messages per second. At 0, each session sends its next message when the previous one is accepted.
	rate float64
}

// send sends the load to the given number of users in turn. It calls announce, if not nil, before each message is sent.
// With a rate, due is the scheduled time, so that a stall counts against every message that it delays.
func (l load) send(address, domain string, users int, announce func(tag string, user int, due time.Time)) error {
	run, start := rand.Uint32(), time.Now()
	return withWorkers(l.sessions, l.messages, func(_ int, next func() (int, bool)) (err error) {
		g := newGenerator(rand.Uint64())
		var c *smtpClient
		for i, ok := next(); ok; i, ok = next() {
			tag, to := fmt.Sprintf("s%08x-%d", run, i), userAddress(i%users, domain)
			message := g.message(messageSpec{from: envelopeSender, to: to, tag: tag, sizeBytes: l.sizeBytes, date: time.Now()})
			due := time.Now()
			if l.rate > 0 {
				due = start.Add(time.Duration(float64(i) / l.rate * float64(time.Second)))
				time.Sleep(time.Until(due))
			}
			if announce != nil {
				announce(tag, i%users, due)
			}
			if c == nil {
				if c, err = dialSMTP(address); err != nil {
					return err
				}
				defer c.quit()
			}
			if err := c.send(envelopeSender, to, message); err != nil {
				return err
			}
		}
		return nil
	})
}

// accept measures how fast the home accepts the load.
func (l load) accept(s *server) (sample, error) {
	start := time.Now()
	err := l.send(s.homeSMTP, s.acceptDomain, userCount, nil)
	return sample{"rate": {value: perSecond(l.messages, time.Since(start))}}, err
}

// acceptCountingWrites is accept, and also measures the writes per message. The device's figure includes deferred writes.
func (l load) acceptCountingWrites(s *server) (sample, error) {
	if err := syncDisk(s.dir); err != nil {
		return nil, err
	}
	deviceBefore, hasDevice := deviceWriteBytes(s.dir)
	accountedBefore := accountedWriteBytes(s.homePIDs)
	result, err := l.accept(s)
	if err != nil {
		return nil, err
	}
	result["accounted"] = reading{value: (accountedWriteBytes(s.homePIDs) - accountedBefore) / kib / float64(l.messages)}
	waitUntilQuiet(s.homePIDs, 500*time.Millisecond, quietLimit)
	if err := syncDisk(s.dir); err != nil {
		return nil, err
	}
	if deviceAfter, _ := deviceWriteBytes(s.dir); hasDevice {
		result["device"] = reading{value: (deviceAfter - deviceBefore) / kib / float64(l.messages)}
	}
	return result, nil
}
