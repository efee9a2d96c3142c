import static org.eclipse.milo.opcua.stack.core.types.builtin.unsigned.Unsigned.uint;

import java.io.*;
import java.nio.file.*;
import java.security.KeyPair;
import java.security.cert.X509Certificate;
import java.time.Instant;
import java.util.*;
import org.eclipse.milo.opcua.sdk.core.*;
import org.eclipse.milo.opcua.sdk.server.*;
import org.eclipse.milo.opcua.sdk.server.identity.*;
import org.eclipse.milo.opcua.sdk.server.items.*;
import org.eclipse.milo.opcua.sdk.server.nodes.*;
import org.eclipse.milo.opcua.sdk.server.util.SubscriptionModel;
import org.eclipse.milo.opcua.stack.core.NodeIds;
import org.eclipse.milo.opcua.stack.core.security.*;
import org.eclipse.milo.opcua.stack.core.types.builtin.*;
import org.eclipse.milo.opcua.stack.core.types.enumerated.MessageSecurityMode;
import org.eclipse.milo.opcua.stack.core.types.structured.*;
import org.eclipse.milo.opcua.stack.core.util.*;
import org.eclipse.milo.opcua.stack.transport.server.tcp.*;

/** The test's plant on Eclipse Milo. Arguments: PORT DIRECTORY FIRST_COUNT. It trusts the gateway in DIRECTORY/edge. */
public class Plant extends ManagedNamespaceWithLifecycle {
  static final String URI = "urn:sluice:test:milo";
  final SubscriptionModel sampling;
  final UaFolderNode plant;

  Plant(OpcUaServer server) {
    super(server, "urn:sluice:test");
    sampling = new SubscriptionModel(server, this);
    getLifecycleManager().addLifecycle(sampling);
    startup();
    plant = new UaFolderNode(getNodeContext(), newNodeId("Plant"), newQualifiedName("Plant"),
        new LocalizedText("Plant"));
    getNodeManager().addNode(plant);
    plant.addReference(new Reference(plant.getNodeId(), NodeIds.Organizes, NodeIds.ObjectsFolder.expanded(), false));
  }

  UaVariableNode add(String name, NodeId type, Object value) {
    var node = new UaVariableNode.UaVariableNodeBuilder(getNodeContext())
        .setNodeId(newNodeId(name)).setBrowseName(newQualifiedName(name)).setDisplayName(new LocalizedText(name))
        .setDataType(type).setTypeDefinition(NodeIds.BaseDataVariableType)
        .setAccessLevel(AccessLevel.READ_WRITE).setUserAccessLevel(AccessLevel.READ_WRITE).build();
    node.setValue(new DataValue(new Variant(value)));
    getNodeManager().addNode(node);
    plant.addOrganizes(node);
    return node;
  }

  static <T> void describe(UaVariableNode node, String name, NodeId type, int rank, Class<T> as, T value) {
    node.setProperty(new QualifiedProperty<>("http://opcfoundation.org/UA/", name, type.expanded(), rank, as), value);
  }

  public void onDataItemsCreated(List<DataItem> items) { sampling.onDataItemsCreated(items); }
  public void onDataItemsModified(List<DataItem> items) { sampling.onDataItemsModified(items); }
  public void onDataItemsDeleted(List<DataItem> items) { sampling.onDataItemsDeleted(items); }
  public void onMonitoringModeChanged(List<MonitoredItem> items) { sampling.onMonitoringModeChanged(items); }

  /** Returns the key pair and the certificate, which stay the same across restarts. */
  static Object[] identity(Path file) throws Exception {
    if (!Files.exists(file)) {
      KeyPair keys = SelfSignedCertificateGenerator.generateRsaKeyPair(2048);
      var certificate = new SelfSignedCertificateBuilder(keys).setCommonName("Milo").setApplicationUri(URI).build();
      try (var out = new ObjectOutputStream(Files.newOutputStream(file))) {
        out.writeObject(new Object[] {keys, certificate});
      }
    }
    try (var in = new ObjectInputStream(Files.newInputStream(file))) {
      return (Object[]) in.readObject();
    }
  }

  static OpcUaServer server(int port, Path directory) throws Exception {
    Object[] identity = identity(directory.resolve("identity"));
    var certificate = (X509Certificate) identity[1];
    var trusted = new MemoryTrustListManager();
    var quarantine = new MemoryCertificateQuarantine();
    var validator = new DefaultServerCertificateValidator(trusted, quarantine);
    var group = DefaultApplicationGroup.createAndInitialize(trusted, new MemoryCertificateStore(),
        new RsaSha256CertificateFactory() {
          protected KeyPair createRsaSha256KeyPair() { return (KeyPair) identity[0]; }
          protected X509Certificate[] createRsaSha256CertificateChain(KeyPair keys) {
            return new X509Certificate[] {certificate};
          }
        },
        (chain, uri, hosts) -> {
          try {
            byte[] der = Files.readAllBytes(directory.resolve("edge/opcua-client.der"));
            trusted.setTrustedCertificates(CertificateUtil.decodeCertificates(der));
          } catch (IOException e) {
            throw new UncheckedIOException(e);
          }
          validator.validateCertificateChain(chain, uri, hosts);
        });
    var endpoint = EndpointConfig.newBuilder().setBindAddress("127.0.0.1").setBindPort(port).setCertificate(certificate)
        .addTokenPolicies(OpcUaServerConfig.USER_TOKEN_POLICY_ANONYMOUS, OpcUaServerConfig.USER_TOKEN_POLICY_USERNAME);
    var secure = endpoint.copy().setSecurityPolicy(SecurityPolicy.Basic256Sha256)
        .setSecurityMode(MessageSecurityMode.SignAndEncrypt);
    var config = OpcUaServerConfig.builder().setApplicationUri(URI)
        .setEndpoints(Set.of(endpoint.build(), secure.build()))
        .setCertificateManager(new DefaultCertificateManager(quarantine, group))
        .setIdentityValidator(new CompositeValidator(AnonymousIdentityValidator.INSTANCE,
            new UsernameIdentityValidator(
                c -> c.getUsername().equals("operator") && c.getPassword().equals("secret"))));
    return new OpcUaServer(config.build(),
        profile -> new OpcTcpServerTransport(OpcTcpServerTransportConfig.newBuilder().build()));
  }

  public static void main(String[] args) throws Exception {
    var server = server(Integer.parseInt(args[0]), Path.of(args[1]));
    var p = new Plant(server);
    long count = Long.parseLong(args[2]);
    var counter = p.add("Counter", NodeIds.UInt32, uint(count));
    describe(p.add("Temperature", NodeIds.Double, 21.5), "EngineeringUnits", NodeIds.EUInformation, -1,
        EUInformation.class, new EUInformation("", 0, new LocalizedText("°C"), LocalizedText.NULL_VALUE));
    describe(p.add("Setpoint", NodeIds.Float, 20f), "EURange", NodeIds.Range, -1, Range.class, new Range(5.0, 30.0));
    describe(p.add("State", NodeIds.UInt32, uint(1)), "EnumStrings", NodeIds.LocalizedText, 1, LocalizedText[].class,
        new LocalizedText[] {new LocalizedText("running"), new LocalizedText("tripped")});
    p.add("Total", NodeIds.Int64, (1L << 53) + 1);
    p.add("Levels", NodeIds.Double, new Double[] {1.5, 2.5}).setValueRank(1);
    server.startup().get();
    while (true) {
      var now = Instant.now();
      counter.setValue(new DataValue(new Variant(uint(++count)), StatusCode.GOOD, new DateTime(now)));
      System.out.println("count " + count + " " + now.toEpochMilli());
      Thread.sleep(300);
    }
  }
}
