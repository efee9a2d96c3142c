package kafkatests;

import java.io.IOException;
import java.io.PrintStream;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Runs Apache Kafka's client integration tests, each against a new Sluice cluster. run.sh sets the properties. */
public final class Main {
    /** Longer than the longest wait in a test, so that a test reports its own failure. */
    private static final int TEST_TIMEOUT_SECONDS = 240;
    private static final int SUMMARY_CHARS = 300;
    /** These tests count events in static fields that they share, so they run one at a time. */
    private static final Pattern STATIC_STATE = Pattern.compile("Interceptor|ClusterResourceListener");

    private enum Result { PASS, XFAIL, FAIL, XPASS }

    private final Path sluice = Path.of(System.getProperty("sluice"));
    private final Path suite = Path.of(System.getProperty("suite"));
    private final Path out = Path.of(System.getProperty("out"));
    private final PrintStream report = System.out;
    private final List<Expected> expected = Expected.read(suite.resolve("expected-failures.txt"));

    private Main() throws IOException {}

    /** The arguments select tests: "quick", or regular expressions that are searched for in Class#method. */
    public static void main(String[] args) {
        Runtime.getRuntime().addShutdownHook(new Thread(Node::killAll));
        try {
            System.exit(new Main().run(args) ? 0 : 1);
        } catch (Exception e) {
            System.err.println("kafka-tests: " + e);
            System.exit(2);
        }
    }

    private boolean run(String[] args) throws Exception {
        List<TestCase> all = TestCase.discover(Path.of(System.getProperty("jar")));
        for (Expected e : expected) {
            if (all.stream().noneMatch(e::covers)) {
                throw new IllegalArgumentException("expected-failures.txt: no test matches " + e.tests());
            }
        }
        List<TestCase> selected = select(all, args);
        System.setOut(new PrintStream(out.resolve("stdout.log").toFile())); // some tests print
        ExecutorService workers = Executors.newFixedThreadPool(Integer.getInteger("workers"));
        List<Future<Result>> results = new ArrayList<>();
        selected.forEach(test -> results.add(workers.submit(() -> {
            synchronized (STATIC_STATE.matcher(test.name()).find() ? STATIC_STATE : test) {
                return run(test);
            }
        })));
        Map<Result, Integer> counts = new EnumMap<>(Result.class);
        for (Future<Result> result : results) {
            counts.merge(result.get(), 1, Integer::sum);
        }
        report.printf("kafka-tests: %d of %d tests run: %s%n", selected.size(), all.size(), counts);
        return !counts.containsKey(Result.FAIL) && !counts.containsKey(Result.XPASS);
    }

    private List<TestCase> select(List<TestCase> all, String[] args) throws IOException {
        List<Pattern> filters = new ArrayList<>();
        for (String arg : args) {
            List<String> patterns = arg.equals("quick") ? Expected.lines(suite.resolve("quick.txt")) : List.of(arg);
            patterns.forEach(pattern -> filters.add(Pattern.compile(pattern)));
        }
        for (Pattern filter : filters) {
            if (all.stream().noneMatch(test -> filter.matcher(test.name()).find())) {
                throw new IllegalArgumentException("no test matches " + filter + ": names have the form Class#method");
            }
        }
        return all.stream()
                .filter(test -> filters.isEmpty() || filters.stream().anyMatch(f -> f.matcher(test.name()).find()))
                .toList();
    }

    private Result run(TestCase test) throws IOException, InterruptedException {
        long began = System.nanoTime();
        Path dir = Files.createDirectories(out.resolve(test.name().replaceAll("[#/]", ".")));
        SluiceCluster cluster = new SluiceCluster(sluice, dir, test.config());
        Throwable failure = attempt(test, cluster);

        Expected listed = expected.stream().filter(e -> e.covers(test)).findFirst().orElse(null);
        Result result = listed == null ? Result.PASS : Result.XPASS;
        String detail = listed == null ? "" : "remove it from expected-failures.txt";
        if (failure != null) {
            StringWriter trace = new StringWriter();
            failure.printStackTrace(new PrintWriter(trace));
            Files.writeString(dir.resolve("failure.txt"), trace.toString());
            boolean asListed = listed != null && trace.toString().contains(listed.evidence());
            result = asListed ? Result.XFAIL : Result.FAIL;
            detail = asListed ? listed.reason() : summary(failure);
        }
        long seconds = TimeUnit.NANOSECONDS.toSeconds(System.nanoTime() - began);
        report.printf("%-5s %s %ds %s%n", result, test.name(), seconds, detail);
        if (result != Result.FAIL) {
            delete(dir);
        }
        return result;
    }

    /** Returns the test's failure, or null. */
    private static Throwable attempt(TestCase test, SluiceCluster cluster) throws InterruptedException {
        Thread thread = new Thread(() -> {
            try {
                cluster.start();
                test.run(cluster);
                cluster.outcome.complete(null);
            } catch (Throwable e) {
                cluster.outcome.completeExceptionally(e);
            }
        }, test.name());
        thread.setDaemon(true);
        thread.start();
        Throwable failure = null;
        try {
            cluster.outcome.get(TEST_TIMEOUT_SECONDS, TimeUnit.SECONDS);
        } catch (ExecutionException e) {
            failure = e.getCause();
        } catch (TimeoutException e) {
            failure = new TimeoutException("the test did not finish within " + TEST_TIMEOUT_SECONDS + " s");
            failure.setStackTrace(thread.getStackTrace());
        }
        thread.interrupt();
        cluster.stop();
        return cluster.panicked() ? new AssertionError("a node panicked; see its log") : failure;
    }

    /** Returns the start of the message and the innermost line of a test class, on one line. */
    private static String summary(Throwable failure) {
        String message = failure.toString().replace('\n', ' ');
        return message.substring(0, Math.min(SUMMARY_CHARS, message.length())) + Stream.of(failure.getStackTrace())
                .filter(frame -> frame.getClassName().endsWith("Test")).findFirst()
                .map(frame -> " (" + frame.getFileName() + ":" + frame.getLineNumber() + ")").orElse("");
    }

    private static void delete(Path dir) throws IOException {
        try (Stream<Path> files = Files.walk(dir)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        }
    }
}
