<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>klamm.integration</groupId><artifactId>manual</artifactId><version>1</version><packaging>pom</packaging>
  <!-- Kafka's metadata shell, which klamm does not have built in, and with it the Java client. -->
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-shell</artifactId><version>4.4.0</version></dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin><groupId>org.apache.maven.plugins</groupId><artifactId>maven-dependency-plugin</artifactId><version>3.11.0</version></plugin>
    </plugins>
  </build>
</project>
