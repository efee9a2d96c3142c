package inventory

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimePassesWhileOthersWaitForTheIOLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lock ioLock
		var holders sync.WaitGroup
		start := time.Now()
		for range 3 {
			holders.Go(func() {
				lock.Lock()
				defer lock.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if got := time.Since(start); got != 3*time.Second {
			t.Errorf("three holders took %v of simulated time", got)
		}
	})
}
