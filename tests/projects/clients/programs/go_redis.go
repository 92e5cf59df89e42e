// Steps with go-redis.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func step(ctx context.Context, client *redis.Client, way string, number int) (any, error) {
	values, err := client.MGet(ctx, "a", "b").Result()
	if err != nil {
		return nil, err
	}
	if fmt.Sprint(values) != "[1 2]" {
		return nil, fmt.Errorf("wrong values")
	}
	if way != "replica" {
		return number, client.SAdd(ctx, os.Getenv("KEY"), number).Err()
	}
	role, err := client.Do(ctx, "ROLE").Slice()
	if err != nil {
		return nil, err
	}
	return role[0], nil
}

func main() {
	way, places := os.Args[1], os.Args[2:]
	var client *redis.Client
	if way == "endpoint" {
		client = redis.NewClient(&redis.Options{Addr: places[0], DB: 3})
	} else {
		client = redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "mymaster", SentinelAddrs: places, DB: 3, ReplicaOnly: way == "replica",
		})
	}
	for number := 0; ; number++ {
		if result, err := step(context.Background(), client, way, number); err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok", result)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
