package kafkatests;

import java.io.IOException;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.clients.consumer.ShareConsumer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.metadata.MetadataCache;
import org.apache.kafka.server.fault.FaultHandlerException;

/** The cluster that Kafka's tests get: Sluice processes behind the interface of Kafka's test kit. */
final class SluiceCluster implements ClusterInstance {
    private static final Duration WAIT = Duration.ofSeconds(60);
    private static final int POLL_MS = 50;
    private static final int VOTERS = 3;

    /** Fails as soon as a test uses Kafka's internals: its polling loops would hide that until they time out. */
    final CompletableFuture<Void> outcome = new CompletableFuture<>();

    private final ClusterConfig config;
    private final List<Node> nodes = new ArrayList<>();
    /** Close the clients that a test leaves open. */
    private final List<Runnable> closers = new CopyOnWriteArrayList<>();
    private volatile Admin control;

    SluiceCluster(Path sluice, Path dir, ClusterConfig config) throws IOException {
        this.config = config;
        int size = config.numBrokers();
        int[] nodePorts = IntStream.generate(Node::reservePort).limit(size).toArray();
        String join = size == 1 ? "" : IntStream.of(nodePorts)
                .mapToObj(port -> "'" + Node.address(port) + "'")
                .collect(Collectors.joining(", ", "join: [", "]\n"));
        for (int id = 0; id < size; id++) {
            nodes.add(new Node(sluice, dir, id, nodePorts[id], join + Setup.of(config, id).yaml()));
        }
    }

    @Override
    public void start() {
        nodes.forEach(Node::start);
        for (Node node : nodes) {
            await("node " + node.id + " to be ready", node::ready);
        }
        control = admin();
        waitForReadyBrokers();
        if (nodes.size() >= VOTERS) {
            await("the metadata quorum",
                    () -> control.describeMetadataQuorum().quorumInfo().get().voters().size() >= VOTERS);
        }
        List<AlterConfigOp> settings = Setup.of(config, 0).dynamic().entrySet().stream()
                .map(e -> new AlterConfigOp(new ConfigEntry(e.getKey(), e.getValue()), AlterConfigOp.OpType.SET))
                .toList();
        if (!settings.isEmpty()) {
            ConfigResource all = new ConfigResource(ConfigResource.Type.BROKER, "");
            call(() -> control.incrementalAlterConfigs(Map.of(all, settings)).all().get());
        }
        if (Setup.usesSasl(config)) {
            var user = new UserScramCredentialUpsertion(JaasUtils.KAFKA_PLAIN_USER1,
                    new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096), JaasUtils.KAFKA_PLAIN_USER1_PASSWORD);
            call(() -> control.alterUserScramCredentials(List.of(user)).all().get());
        }
        ensureConsistentMetadata();
    }

    @Override
    public void stop() {
        nodes.forEach(Node::close);
        for (Runnable close : closers) {
            try {
                close.run();
            } catch (RuntimeException e) {
                // The thread of a failed test still uses this consumer, and closes it when its interrupt arrives.
            }
        }
    }

    @Override
    public <K, V> Producer<K, V> producer(Map<String, Object> configs) {
        Producer<K, V> producer = ClusterInstance.super.producer(configs);
        closers.add(() -> producer.close(Duration.ZERO));
        return producer;
    }

    @Override
    public <K, V> Consumer<K, V> consumer(Map<String, Object> configs) {
        Consumer<K, V> consumer = ClusterInstance.super.consumer(configs);
        closers.add(() -> consumer.close(CloseOptions.timeout(Duration.ZERO)));
        return consumer;
    }

    @Override
    public <K, V> ShareConsumer<K, V> shareConsumer(
            Map<String, Object> configs, Deserializer<K> keys, Deserializer<V> values) {
        ShareConsumer<K, V> consumer = ClusterInstance.super.shareConsumer(configs, keys, values);
        closers.add(() -> consumer.close(Duration.ZERO));
        return consumer;
    }

    @Override
    public Admin admin(Map<String, Object> configs, boolean usingBootstrapControllers) {
        Admin admin = ClusterInstance.super.admin(configs, usingBootstrapControllers);
        closers.add(() -> admin.close(Duration.ZERO));
        return admin;
    }

    boolean panicked() {
        return nodes.stream().anyMatch(node -> call(node::panicked));
    }

    @Override
    public void shutdownBroker(int id) {
        nodes.get(id).stop();
    }

    /** Waits for the node only if a majority is running: without one, it cannot become ready. */
    @Override
    public void startBroker(int id) {
        nodes.get(id).start();
        if (running().size() > nodes.size() / 2) {
            running().forEach(node -> await("node " + node.id + " to be ready", node::ready));
        }
    }

    @Override
    public void waitForReadyBrokers() {
        await("all nodes to register", () -> control.describeCluster().nodes().get().size() >= running().size());
    }

    @Override
    public void waitTopicCreation(String topic, int partitions) {
        await("the creation of " + topic, () -> topics().contains(topic));
        ensureConsistentMetadata();
        await("the leaders of " + topic, () -> {
            var found = control.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
            return found.size() == partitions && found.stream().allMatch(p -> p.leader() != null);
        });
    }

    @Override
    public void waitTopicDeletion(String topic) {
        await("the deletion of " + topic, () -> !topics().contains(topic));
        ensureConsistentMetadata();
    }

    @Override
    public void waitAcls(AclBindingFilter filter, Collection<AccessControlEntry> entries) {
        await("the ACLs", () -> control.describeAcls(filter).values().get().stream()
                .map(AclBinding::entry).collect(Collectors.toSet()).equals(Set.copyOf(entries)));
        ensureConsistentMetadata();
    }

    @Override
    public void ensureConsistentMetadata() {
        long newest = running().stream().mapToLong(node -> call(node::metadataIndex)).max().orElse(0);
        running().forEach(node -> await("the metadata of node " + node.id, () -> node.metadataIndex() >= newest));
    }

    @Override
    public Map<Integer, KafkaBroker> brokers() {
        Map<Integer, KafkaBroker> brokers = new TreeMap<>();
        nodes.forEach(node -> brokers.put(node.id, broker(node)));
        return brokers;
    }

    /** Returns a broker with the life cycle and the few queries that tests use only to arrange their cluster. */
    private KafkaBroker broker(Node node) {
        return proxy(KafkaBroker.class, (self, method, args) -> switch (method.getName()) {
            case "startup" -> done(() -> startBroker(node.id));
            case "shutdown" -> done(node::stop);
            case "awaitShutdown" -> done(() -> await("node " + node.id + " to stop", () -> !node.running()));
            case "isShutdown" -> !node.running();
            case "boundPort" -> node.port;
            case "config" -> new KafkaConfig(Map.of(
                    "node.id", node.id, "log.dirs", node.data.toString(),
                    // KafkaConfig does not validate without these.
                    "process.roles", "broker", "controller.listener.names", "CONTROLLER",
                    "controller.quorum.bootstrap.servers", Node.address(node.port)), false);
            case "metadataCache" -> proxy(MetadataCache.class, (cache, query, queryArgs) -> {
                if (!query.getName().equals("getAliveBrokerNodes")) {
                    throw internals("MetadataCache." + query.getName());
                }
                return List.copyOf(control.describeCluster().nodes().get());
            });
            default -> throw internals("KafkaBroker." + method.getName());
        });
    }

    /** Runs the implementation of a void method of a proxy. */
    private static Object done(Runnable action) {
        action.run();
        return null;
    }

    @Override
    public String bootstrapServers() {
        return nodes.stream().map(node -> Node.address(node.port)).collect(Collectors.joining(","));
    }

    @Override
    public List<Integer> brokerBoundPorts() {
        return nodes.stream().map(node -> node.port).toList();
    }

    @Override
    public String clusterId() {
        return call(() -> control.describeCluster().clusterId().get());
    }

    @Override
    public Set<GroupProtocol> supportedGroupProtocols() {
        return Set.of(GroupProtocol.CLASSIC, GroupProtocol.CONSUMER);
    }

    @Override
    public Type type() {
        return Type.KRAFT;
    }

    @Override
    public ClusterConfig config() {
        return config;
    }

    @Override
    public ListenerName clientListener() {
        return config.brokerListenerName();
    }

    @Override
    public boolean started() {
        return control != null;
    }

    @Override
    public boolean stopped() {
        return running().isEmpty();
    }

    @Override
    public Optional<FaultHandlerException> firstFatalException() {
        return Optional.empty();
    }

    @Override
    public Optional<FaultHandlerException> firstNonFatalException() {
        return Optional.empty();
    }

    @Override
    public Map<Integer, ControllerServer> controllers() {
        throw internals("controllers");
    }

    @Override
    public Set<Integer> controllerIds() {
        throw internals("controllerIds");
    }

    @Override
    public ListenerName controllerListenerName() {
        throw internals("controllerListenerName");
    }

    @Override
    public String bootstrapControllers() {
        throw internals("bootstrapControllers");
    }

    private RuntimeException internals(String what) {
        RuntimeException e = new UnsupportedOperationException("the test uses Kafka's internals: " + what);
        outcome.completeExceptionally(e);
        return e;
    }

    private List<Node> running() {
        return nodes.stream().filter(Node::running).toList();
    }

    private Set<String> topics() throws Exception {
        return control.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
    }

    private static <T> T proxy(Class<T> type, InvocationHandler handler) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
    }

    private static void await(String what, Callable<Boolean> condition) {
        long deadline = System.nanoTime() + WAIT.toNanos();
        while (!call(condition)) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("timed out waiting for " + what);
            }
            call(() -> {
                Thread.sleep(POLL_MS);
                return null;
            });
        }
    }

    /** ClusterInstance declares no checked exceptions for most methods. */
    private static <T> T call(Callable<T> action) {
        try {
            return action.call();
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }
}
