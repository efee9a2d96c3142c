package kafkatests;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.Socket;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One Sluice process on three loopback ports: Kafka, nodes and HTTP. */
final class Node {
    /** Kept until the run ends, so that the clients of a failed test do not reach a later cluster. */
    private static final List<Socket> RESERVED = new CopyOnWriteArrayList<>();
    private static final int HTTP_TIMEOUT_MS = 60_000;
    private static final Pattern METADATA_INDEX = Pattern.compile("(?m)^sluice_controller_metadata_index (\\d+)");
    private static boolean exiting;

    final int id;
    final int port = reservePort();
    final Path data;
    private final int httpPort = reservePort();
    private final ProcessBuilder command;
    private final Path log;
    private volatile Process process;
    private boolean closed;

    Node(Path sluice, Path dir, int id, int nodePort, String yaml) throws IOException {
        this.id = id;
        data = dir.resolve("data" + id);
        log = dir.resolve(id + ".log");
        Path config = Files.writeString(dir.resolve(id + ".yaml"), """
                id: %d
                data: '%s'
                kafka: %s
                node: %s
                http: %s
                """.formatted(id, data, address(port), address(nodePort), address(httpPort)) + yaml);
        command = new ProcessBuilder(sluice.toString(), "core", "-c", config.toString())
                .redirectErrorStream(true)
                .redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()));
    }

    /** Binds a socket without listening, as core/porttest does. The system then assigns the port to no other one. */
    static int reservePort() {
        Socket socket = new Socket();
        RESERVED.add(socket);
        try {
            socket.setReuseAddress(true);
            socket.bind(null);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return socket.getLocalPort();
    }

    static String address(int port) {
        return "127.0.0.1:" + port;
    }

    /** Starts the process unless it is running. After close, a test's leftover threads cannot start it again. */
    synchronized void start() {
        try {
            if (!closed && !running()) {
                process = launch(command);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static synchronized Process launch(ProcessBuilder command) throws IOException {
        if (exiting) {
            throw new IOException("the runner is exiting");
        }
        return command.start();
    }

    /** Kills all nodes, and prevents the tests that are still running from starting more. */
    static synchronized void killAll() {
        exiting = true;
        ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly);
    }

    /** Shuts the node down gracefully and waits for its exit. */
    void stop() {
        if (running()) {
            process.destroy();
            process.onExit().join();
        }
    }

    synchronized void close() {
        closed = true;
        if (running()) {
            process.destroyForcibly().onExit().join();
        }
    }

    boolean running() {
        return process != null && process.isAlive();
    }

    /** Reports whether the node is ready, and throws with its output if it has exited. */
    boolean ready() throws IOException {
        if (!running()) {
            throw new IllegalStateException("node " + id + " did not start: " + Files.readString(log).strip());
        }
        try {
            get("/readyz");
            return true;
        } catch (IOException e) {
            return false;
        }
    }

    boolean panicked() throws IOException {
        return Files.exists(log) && Files.readString(log).contains("\ngoroutine ");
    }

    /** Returns the index of the last metadata entry that the node has applied. */
    long metadataIndex() throws IOException {
        Matcher m = METADATA_INDEX.matcher(get("/metrics"));
        if (!m.find()) {
            throw new IOException("node " + id + " reports no metadata index");
        }
        return Long.parseLong(m.group(1));
    }

    private String get(String path) throws IOException {
        URI uri = URI.create("http://" + address(httpPort) + path);
        HttpURLConnection connection = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
        connection.setConnectTimeout(HTTP_TIMEOUT_MS);
        connection.setReadTimeout(HTTP_TIMEOUT_MS);
        try (InputStream body = connection.getInputStream()) {
            return new String(body.readAllBytes(), StandardCharsets.UTF_8);
        }
    }
}
