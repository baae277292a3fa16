// Four clients compete for one of Curator's locks and for a leader latch, until standard input ends.
// A client holds either only while it is connected with the session in which it won.
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;

public class Holders {
    static void hold(String what, Map<Thread, BooleanSupplier> holders, BooleanSupplier isValid)
            throws InterruptedException {
        holders.put(Thread.currentThread(), isValid);
        long valid = holders.values().stream().filter(BooleanSupplier::getAsBoolean).count();
        System.out.println(valid > 1 ? "TWO HOLDERS of the " + what : what);
        Thread.sleep(30);
        holders.remove(Thread.currentThread());
    }

    static void turn(String what, CuratorFramework client, Map<Thread, BooleanSupplier> holders)
            throws Exception {
        var session = client.getZookeeperClient().getZooKeeper();
        if (what.equals("latch")) {
            try (var latch = new LeaderLatch(client, "/recipes/latch")) {
                latch.start();
                if (latch.await(20, TimeUnit.SECONDS)) hold(what, holders, latch::hasLeadership);
            }
            return;
        }
        var lock = new InterProcessMutex(client, "/recipes/lock");
        if (!lock.acquire(20, TimeUnit.SECONDS)) return;
        hold(what, holders, () -> session.getState().isConnected());
        lock.release();
    }

    public static void main(String[] arguments) throws Exception {
        for (String what : new String[] {"lock", "latch"}) {
            var holders = new ConcurrentHashMap<Thread, BooleanSupplier>();
            for (int i = 0; i < 4; ++i) {
                var client =
                        CuratorFrameworkFactory.newClient(arguments[0], 6000, 3000, new RetryForever(100));
                client.start();
                new Thread(() -> {
                    while (true) {
                        try {
                            turn(what, client, holders);
                        } catch (Exception error) {
                            System.err.println(error);
                        }
                    }
                }).start();
            }
        }
        System.in.read();
        System.exit(0);
    }
}
