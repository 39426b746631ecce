// Clients of an etcd cluster for etcd.py, which compiles them. Each has one request on its way. Prints one JSON line.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"sort"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
)

func main() {
	eps := flag.String("endpoints", "127.0.0.1:2379", "")
	clients := flag.Int("clients", 64, "")
	seconds := flag.Float64("seconds", 10, "")
	op := flag.String("op", "put", "put | get (linearizable) | sget (serializable)")
	vs := flag.Int("val", 256, "")
	conns := flag.Int("conns", 6, "gRPC connections")
	flag.Parse()

	list := strings.Split(*eps, ",")
	var cs []*clientv3.Client
	for i := 0; i < *conns; i++ {
		c, err := clientv3.New(clientv3.Config{
			Endpoints: []string{list[i%len(list)]}, DialTimeout: 5 * time.Second})
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		cs = append(cs, c)
	}
	val := strings.Repeat("v", *vs)
	lats := make([][]float64, *clients)
	errs := make([]int, *clients)
	start := time.Now()
	end := start.Add(time.Duration(*seconds * float64(time.Second)))
	var wg sync.WaitGroup
	for i := 0; i < *clients; i++ {
		wg.Add(1)
		go func(i int) {
			defer wg.Done()
			c := cs[i%len(cs)]
			for k := 0; ; k++ {
				t := time.Now()
				if !t.Before(end) {
					return
				}
				key := fmt.Sprintf("k%08d", (i*7919+k)%100000)
				var err error
				switch *op {
				case "put":
					_, err = c.Put(context.Background(), key, val)
				case "sget":
					_, err = c.Get(context.Background(), key, clientv3.WithSerializable())
				default:
					_, err = c.Get(context.Background(), key)
				}
				if err != nil {
					errs[i]++
					continue
				}
				lats[i] = append(lats[i], float64(time.Since(t).Microseconds())/1000)
			}
		}(i)
	}
	wg.Wait()
	wall := time.Since(start).Seconds()
	var all []float64
	ne := 0
	for i := range lats {
		all = append(all, lats[i]...)
		ne += errs[i]
	}
	sort.Float64s(all)
	q := func(p float64) float64 {
		if len(all) == 0 {
			return 0
		}
		k := int(float64(len(all)) * p)
		if k >= len(all) {
			k = len(all) - 1
		}
		return all[k]
	}
	json.NewEncoder(os.Stdout).Encode(map[string]interface{}{
		"ops": len(all), "errors": ne, "ops_per_s": float64(int(float64(len(all))/wall*10)) / 10,
		"p50_ms": q(.5), "p99_ms": q(.99)})
}
