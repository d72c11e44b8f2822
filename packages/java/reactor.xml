<?xml version="1.0" encoding="UTF-8"?>
<!-- Builds both jars in one run, so that klamm-spring finds klamm without an installation. It is not published. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.klamm</groupId>
  <artifactId>klamm-reactor</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <modules>
    <module>pom.xml</module>
    <module>spring</module>
  </modules>
</project>
